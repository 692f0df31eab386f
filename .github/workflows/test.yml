name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      # There is no step for Python: setup.sh fetches 3.15, as it does for a user of Ubuntu.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test TEST_FLAGS=--need-hosts
