# Tests, packages and the image, for amd64 and arm64. A tag such as v1.2.3 makes a release: see "Release" in CONTRIBUTING.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v[0-9]*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

# Each commit of main runs another slice of the long checks, so only runs of a pull request replace each other.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name == 'pull_request' && github.ref || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
    name: Tests and packages (${{ matrix.architecture }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    container:
      image: docker.io/library/swift:6.3-bookworm
      # The tests create network namespaces, mounts and containers. Stopped nodes need an init process to reap them.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # .ci/run chooses its slice by the number of commits.
          fetch-depth: 0
          persist-credentials: false
      - name: Trust the checkout, which another user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install Debian's packages
        run: tools/setup --extended --apt-only
      - name: Install micromamba, for the programs from conda-forge
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Run CI
        if: github.ref_type != 'tag'
        run: .ci/run
        env:
          CI_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - name: Run every test
        if: github.ref_type == 'tag'
        run: tools/test --all
      - name: Build and verify the packages
        run: tools/release ${{ github.ref_type != 'tag' && '--trial' || '' }}
      - name: Keep the release
        if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v5
        with:
          name: martlet-${{ github.ref_name }}-${{ matrix.architecture }}
          path: .build/dist
          include-hidden-files: true
          if-no-files-found: error
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: test-logs-${{ matrix.architecture }}
          path: .build/test-logs
          include-hidden-files: true

  image:
    name: Image (${{ matrix.architecture }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the image
        run: docker build --file deploy/Containerfile --tag martlet .
      - name: Run the program and its simulator
        run: |
          docker run --rm --network none martlet --version | grep -F "(commit $(tools/commit-id))"
          docker run --rm --network none martlet simulate --seeds 1..1
