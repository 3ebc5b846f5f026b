# The image of a member: the binaries of the tarball, a shell and libcurl. It replaces etcd's image.
# Stages: `system` collects Debian 13's files, `runtime` is all but the binaries, `builder` unpacks
# the tarball. BASE_IMAGE must be a Debian 12; docker/base-image.sh finds or makes one.
#
#   docker build --build-arg BASE_IMAGE="$(docker/base-image.sh)" -f docker/Dockerfile -t etcdd .
ARG BASE_IMAGE=debian:bookworm-slim

FROM ${BASE_IMAGE} AS system
# Mirrors that have Debian 13. Empty: those of the base image.
ARG ETCDD_DEBIAN_MIRROR=
ARG ETCDD_DEBIAN_SECURITY_MIRROR=
COPY docker/root.sh /
RUN /root.sh /image
COPY docker/ready.sh /image/usr/local/bin/etcdd-ready
COPY docker/start.sh /image/usr/local/bin/etcdd-start
COPY docker/compose-member.sh /image/usr/local/bin/etcdd-compose-member

FROM scratch AS runtime
COPY --from=system /image /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
LABEL org.opencontainers.image.title="etcdd" \
      org.opencontainers.image.description="Key-value store that speaks etcd's API" \
      org.opencontainers.image.licenses="Apache-2.0"
VOLUME /var/lib/etcd
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
HEALTHCHECK --interval=5s --timeout=4s --start-period=30s --retries=3 CMD ["etcdd-ready"]
# No entry point: manifests name the program, as they do with etcd's image.
CMD ["etcdd-start"]

FROM ${BASE_IMAGE} AS builder
WORKDIR /src
COPY . .
# A tarball in the build context. Empty: it is built here, which needs the Go module proxy.
ARG TARBALL=
# How many compilers at a time; each takes up to 1 GiB. Empty: what the CPUs and the memory allow.
ARG JOBS=
# What packaging/version.sh prints in the clone.
ARG ETCDD_SOURCE_STAMP=
ARG ETCDD_DEBIAN_MIRROR=
ARG ETCDD_DEBIAN_SECURITY_MIRROR=
# The second names are hard links, because `docker cp` copies a symbolic link without its target.
# Earlier images had etcdctl in /usr/bin.
RUN if [ -z "$TARBALL" ]; then \
      apt-get update -qq && apt-get install -y -qq --no-install-recommends make \
      && make tarball JOBS="$JOBS" && TARBALL=$(echo build/dist/etcdd-*.tar.gz); fi \
 && mkdir -p /unpacked /image/bin /image/local/bin /image/local/share/doc/etcdd \
 && tar -xzf "$TARBALL" --strip-components=1 -C /unpacked \
 && cd /unpacked \
 && mv etcdd etcddutl etcdctl /image/local/bin \
 && mv LICENSE NOTICE licenses sbom.cdx.json /image/local/share/doc/etcdd \
 && cd /image/local/bin \
 && ln etcdd etcd && ln etcddutl etcdutl && ln etcdctl /image/bin \
 && rm -r /unpacked

FROM runtime
COPY --from=builder /image /usr
