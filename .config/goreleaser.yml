# Turns the binaries in target/binaries into a release. See docs/develop/releasing.md.
#
#   DMQ_VERSION    the version in Cargo.toml
#   DMQ_IMAGE      the name of the image, without a tag
#   DMQ_PLATFORM   optional: package only this platform, such as linux_amd64
version: 2
project_name: dmq
dist: target/goreleaser

snapshot:
  version_template: "{{ .Env.DMQ_VERSION }}"

before:
  hooks:
    - deploy/package/chart.sh {{ .Env.DMQ_IMAGE }} {{ .Version }}

# Each binary is compiled and tested on a machine of its platform. The open-source edition of
# GoReleaser cannot import binaries, so its compiler does nothing, and a hook copies the file.
builds:
  - &build
    id: linux_amd64
    targets: [linux_amd64]
    skip: '{{ ne (envOrDefault "DMQ_PLATFORM" "linux_amd64") "linux_amd64" }}'
    tool: "true"
    no_main_check: true
    hooks:
      post: deploy/package/import.sh {{ .Os }}_{{ .Arch }} "{{ .Path }}"
  - <<: *build
    id: linux_arm64
    targets: [linux_arm64]
    skip: '{{ ne (envOrDefault "DMQ_PLATFORM" "linux_arm64") "linux_arm64" }}'
  - <<: *build
    id: darwin
    targets: [darwin_amd64, darwin_arm64]
    skip: '{{ isEnvSet "DMQ_PLATFORM" }}'

archives:
  - name_template: "dmq_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    files: [LICENSE, CHANGELOG.md]

nfpms:
  - formats: [deb]
    file_name_template: "dmq_{{ .Version }}_{{ .Arch }}"
    maintainer: DistributedMQ <packages@dmq.example>
    license: Apache-2.0
    section: net
    priority: optional
    description: |-
      Kafka-compatible message broker with a readable control plane
      One program runs controllers and brokers, and contains all commands for users.
      The units dmq-metadata-node@ID and dmq-broker@ID run the processes that are
      configured in /etc/dmq/services.json.
    dependencies: [passwd]
    umask: 0o022
    mtime: "{{ .CommitDate }}"
    contents:
      - src: deploy/package/*.service
        dst: /usr/lib/systemd/system/
      - src: deploy/package/services.json
        dst: /etc/dmq/services.json
        type: config
      - src: deploy/package/three-machines.json
        dst: /usr/share/doc/dmq/examples/three-machines.json
      - src: deploy/grafana
        dst: /usr/share/doc/dmq/grafana
        type: tree
      - src: docs/operate/runbooks.md
        dst: /usr/share/doc/dmq/runbooks.md
      - src: LICENSE
        dst: /usr/share/doc/dmq/copyright
      - src: CHANGELOG.md
        dst: /usr/share/doc/dmq/CHANGELOG.md
    scripts:
      postinstall: deploy/package/postinst
      preremove: deploy/package/prerm
    deb:
      compression: xz

dockers:
  - &image
    goarch: amd64
    image_templates: ["{{ .Env.DMQ_IMAGE }}:{{ .Version }}-amd64"]
    use: buildx
    extra_files: [deploy/image]
    build_flag_templates:
      - --platform=linux/amd64
      - &prebuilt --build-arg=BINARY=prebuilt
      # An attestation would turn the image into a list, which `docker manifest` refuses.
      - &plain --provenance=false
      - &version --label=org.opencontainers.image.version={{ .Version }}
      - &revision --label=org.opencontainers.image.revision={{ .FullCommit }}
      - &source --label=org.opencontainers.image.source={{ .GitURL }}
  - <<: *image
    goarch: arm64
    image_templates: ["{{ .Env.DMQ_IMAGE }}:{{ .Version }}-arm64"]
    build_flag_templates: [--platform=linux/arm64, *prebuilt, *plain, *version, *revision, *source]

docker_manifests:
  - name_template: "{{ .Env.DMQ_IMAGE }}:{{ .Version }}"
    image_templates: &images
      - "{{ .Env.DMQ_IMAGE }}:{{ .Version }}-amd64"
      - "{{ .Env.DMQ_IMAGE }}:{{ .Version }}-arm64"
  - name_template: "{{ .Env.DMQ_IMAGE }}:latest"
    image_templates: *images
    # Not for a prerelease.
    skip_push: auto

checksum:
  name_template: checksums.txt
  extra_files:
    - glob: '{{ if not (isEnvSet "DMQ_PLATFORM") }}target/chart/dmq-{{ .Version }}.tgz{{ end }}'

# The signatures need no key: cosign gets a certificate for the identity of the workflow.
signs:
  - cmd: cosign
    artifacts: checksum
    signature: ${artifact}.sigstore.json
    args: [sign-blob, --yes, "--bundle=${signature}", "${artifact}"]

docker_signs:
  - artifacts: manifests
    args: [sign, --yes, "${artifact}@${digest}"]

release:
  # The workflow publishes the draft after it has pushed the chart.
  draft: true
  replace_existing_draft: true
  prerelease: auto
  extra_files:
    - glob: target/chart/dmq-{{ .Version }}.tgz
