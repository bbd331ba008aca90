#!/bin/sh
# Usage: runtimes.sh amd64|arm64
#
# Writes the base layer of the runtimes image to root.tar, and its package versions to packages.txt,
# in the current directory. Node.js, uv and Git come from conda-forge, because Debian has no uv, an
# older Node.js, and a Git that is too old for mcp-server-git.
set -eu
umask 022

case $1 in
amd64) platform=linux-64 ;;
arm64) platform=linux-aarch64 ;;
*) echo "invalid architecture $1: must be amd64 or arm64" >&2 && exit 2 ;;
esac

# The strict sandbox allows /usr. In /usr/local, the libraries would take the place of Debian's.
prefix=/usr/lib/runtimes
CONDA_PKGS_DIRS=$PWD/cache CONDA_OVERRIDE_GLIBC=2.36 micromamba create --yes --quiet --always-copy \
	--override-channels --channel conda-forge --platform "$platform" \
	--prefix "$PWD/extra$prefix" --relocate-prefix $prefix nodejs=26 uv 'git>=2.52'

mkdir -p extra/usr/bin extra/usr/local/bin extra/usr/share/doc/runtimes
for program in node npm npx uv uvx; do
	ln -s $prefix/bin/$program extra/usr/local/bin/
done
ln -s $prefix/bin/git extra/usr/bin/ # not next to node, which PyPI packages must not find
for record in "extra$prefix"/conda-meta/*.json; do
	package=$(basename "$record" .json)
	echo "conda-forge $package"
	find cache -path "*/$package/info/licenses" -exec cp -R {} "extra/usr/share/doc/runtimes/$package" \;
done >packages.txt
rm -r "extra$prefix/conda-meta" "extra$prefix/include" # the records name paths of the build machine
tar -cf extra.tar --owner=0 --group=0 --mode=go-w -C extra usr

# shellcheck disable=SC2016 # mmdebstrap passes the root directory to each hook as $1
mmdebstrap --variant=apt --architectures="$1" --include=ca-certificates,passwd,python3,python-is-python3 \
	--dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--customize-hook='tar-in extra.tar /' \
	--customize-hook='chroot "$1" groupadd --gid 65532 mcpraft' \
	--customize-hook='chroot "$1" useradd --no-log-init --uid 65532 --gid 65532 --home-dir /var/cache/mcpraft --shell /usr/sbin/nologin mcpraft' \
	--customize-hook='find "$1/usr" -type f -perm /6000 -exec chmod ug-s {} +' \
	--customize-hook='rm -f "$1/etc/hostname" "$1/etc/resolv.conf"' \
	--customize-hook='download /var/lib/dpkg/status status' \
	stable root.tar
awk '$1 == "Package:" { name = $2 } $1 == "Version:" { print "debian " name "-" $2 }' status >>packages.txt
