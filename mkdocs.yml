# `make docs` builds the manual as a site in site/. A broken link or a page missing here fails it.
site_name: gossip-testbed
strict: true
use_directory_urls: false # so that the pages open from the disk
validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false # the site asks no other server for anything
  features: [navigation.tabs, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey}
extra_css: [tables.css]
plugins: [search]
markdown_extensions:
  - toc: {permalink: true}
  - md_in_html # the answers of the lecture are folded away
  - pymdownx.highlight
  - pymdownx.superfences
nav:
  - index.md
  - tutorial.md
  - Guides:
      - guides/experiments.md
      - guides/plots.md
      - guides/networks.md
      - guides/faults.md
      - guides/wide-area.md
      - guides/live.md
      - guides/mininet.md
      - guides/programs.md
      - guides/python.md
      - guides/machines.md
      - guides/upgrading.md
  - Case studies:
      - case-studies/comparison.md
      - case-studies/systems.md
      - case-studies/membership.md
      - case-studies/overlays.md
      - case-studies/databases.md
      - case-studies/bimodal.md
      - case-studies/radio.md
      - case-studies/usenet.md
      - case-studies/demers.md
  - Teaching:
      - teaching/lecture.md
      - teaching/answers.md
      - teaching/course.md
      - teaching/slides.md
  - Reference:
      - reference/verdicts.md
      - reference/claims.md
      - reference/commands.md
      - reference/table.md
      - reference/experiment-file.md
      - reference/experiments.md
      - reference/topologies.md
      - reference/protocols.md
      - reference/programs.md
      - reference/metrics.md
      - reference/python.md
      - reference/protocol-interface.md
      - reference/run-directory.md
      - reference/json.md
      - reference/performance.md
      - reference/limitations.md
      - reference/glossary.md
  - Internals:
      - internals/architecture.md
      - internals/decisions.md
      - internals/statistics.md
      - internals/agreement.md
      - internals/determinism.md
      - internals/mutants.md
      - alternatives.md
