name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

env:
  RELEASE_TAG: ${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: make release-files
      - uses: actions/upload-artifact@v7
        with:
          name: release-files
          path: build/publish
          if-no-files-found: error
          overwrite: true
          retention-days: 7

  # Only this job may write to the repository, so it builds nothing.
  draft:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release-files
          path: build/publish
      - run: make github-draft
        env:
          GH_TOKEN: ${{ github.token }}
