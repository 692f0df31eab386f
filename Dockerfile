# The testbed in a container; docs/guides/machines.md has more. From this folder:
#
#   docker build -t gossip-testbed .
#   docker run --rm --privileged -v "$PWD/results:/testbed/results" gossip-testbed validate --quick
#
# --privileged: every run makes namespaces of its own, and mounts in them.
FROM debian:12
WORKDIR /testbed
COPY . .
# Results record the commit, which only git can tell.
RUN apt-get update && apt-get install --yes --no-install-recommends git && \
    sh setup.sh --all && rm -rf /var/lib/apt/lists/* ~/.cache
# Results get the owner of their folder outside, as under sudo.
ENTRYPOINT ["sh", "-c", "export SUDO_UID=$(stat -c %u results) SUDO_GID=$(stat -c %g results); exec .venv/bin/testbed \"$@\"", "testbed"]
