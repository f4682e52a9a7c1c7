# The README's example as it is printed, with Docker and the published images. This workflow has never run.
name: docker
on:
  workflow_dispatch:
  schedule:
    - cron: "13 3 * * *"
permissions:
  contents: read

jobs:
  example:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - run: pip install pytest requests
      - run: cargo install --locked --path cli
      - run: tools/readme-example/run target
        env: { DACAPO_CONTAINER_TOOL: docker }
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: reports-${{ matrix.runner }}
          include-hidden-files: true
          path: target/readme-bank*
