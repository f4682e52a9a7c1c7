name: nightly
on:
  workflow_dispatch:
  schedule:
    - cron: "43 1 * * *"
permissions:
  contents: read

jobs:
  checks:
    strategy:
      fail-fast: false
      matrix:
        part: [readme, images, api, mac, book, models, bank, store, kafka, stacks, known, languages, sagas, mistakes, forms, planted]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: { image: "rust:1-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - uses: actions/setup-node@v4
        with: { node-version: 26 }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install target/python
      # Each night gives the bus and its store other seeds.
      - run: tools/nightly "$((GITHUB_RUN_NUMBER * 20000))" ${{ matrix.part }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: reports-${{ matrix.part }}
          include-hidden-files: true
          path: |
            .dacapo
            target/dacapo
            target/nightly
