# For who builds an image of their own; that of a release is made by `make dist`, without Docker.
#
#   docker build -t mcpraft .                        the binary alone, as in a release
#   docker build -t mcpraft --target runtimes .      with Node.js, Python, uv and git, for stdio servers

FROM --platform=$BUILDPLATFORM golang:1.27 AS build
ARG TARGETOS TARGETARCH
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -ldflags='-s -w' -o /out/usr/bin/mcpraft ./cmd/mcpraft \
 && install -D -m 0644 packaging/image/mcpraft.yaml /out/etc/mcpraft/mcpraft.yaml \
 && install -d -m 1777 /out/tmp \
 && install -d -o 65532 -g 65532 -m 0770 /out/var/lib/mcpraft /out/var/cache/mcpraft

# Debian's Git is too old for mcp-server-git.
FROM mambaorg/micromamba:2 AS git
USER root
RUN micromamba create --yes --always-copy --override-channels --channel conda-forge --prefix /usr/lib/runtimes 'git>=2.52'

FROM node:26-slim AS runtimes
COPY --from=git /usr/lib/runtimes /usr/lib/runtimes
COPY --from=ghcr.io/astral-sh/uv:0.14 /uv /uvx /usr/bin/
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3 python-is-python3 \
 && ln -s /usr/lib/runtimes/bin/git /usr/bin/ \
 && rm -r /var/lib/apt/lists/* \
 && groupadd --gid 65532 mcpraft \
 && useradd --no-log-init --uid 65532 --gid 65532 --home-dir /var/cache/mcpraft --shell /usr/sbin/nologin mcpraft
COPY --from=build /out/ /
USER 65532:65532
ENV HOME=/var/cache/mcpraft MCPRAFT_TOKEN_FILE=/var/lib/mcpraft/token
VOLUME /var/lib/mcpraft
EXPOSE 7440 7441 7442
ENTRYPOINT ["/usr/bin/mcpraft"]
CMD ["server", "--config", "/etc/mcpraft/mcpraft.yaml"]

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /
USER 65532:65532
ENV HOME=/var/cache/mcpraft MCPRAFT_TOKEN_FILE=/var/lib/mcpraft/token
VOLUME /var/lib/mcpraft
EXPOSE 7440 7441 7442
ENTRYPOINT ["/usr/bin/mcpraft"]
CMD ["server", "--config", "/etc/mcpraft/mcpraft.yaml"]
