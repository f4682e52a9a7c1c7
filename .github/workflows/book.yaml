# Publishes the manual and the crates' rustdoc. In the repository's settings, the source of Pages must be "GitHub Actions".
# This workflow has never run.
name: book
on:
  workflow_dispatch:
  push:
    branches: [main]
permissions:
  contents: read
concurrency: pages

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: tools/nightly book
      - uses: actions/upload-pages-artifact@v3
        with: { path: target/book }

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: { pages: write, id-token: write }
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
