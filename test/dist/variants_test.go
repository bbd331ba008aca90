package dist

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// made is a file of scratch that script makes as $1, the first time that it is asked for.
func made(t *testing.T, name, script string, args ...string) string {
	t.Helper()
	path := filepath.Join(scratch, name)
	if _, err := os.Stat(path); err != nil {
		must(t, t.TempDir(), script, append([]string{path}, args...)...)
	}
	return path
}

// previousTree returns a directory with the binary and the samples of the previous release.
func previousTree(t *testing.T) string {
	return made(t, "previous", `dpkg-deb -x "$2" deb; git -C "$3" archive $4 docs/samples | tar x
		mkdir -m 755 "$1"; cp -a deb/usr/bin/mcpraft docs "$1"`, previousPackage(t), clone, clustertest.PreviousRelease(t))
}

// repack is the end of a script that has changed the package in the folder deb: $3 is its version.
const repack = `; sed -i "s/^Version: .*/Version: $3/" deb/DEBIAN/control; rm deb/DEBIAN/md5sums; dpkg-deb -Znone --build deb "$1"`

// outdatedPackage returns a package that states that it supports only cluster version 1.
func outdatedPackage(t *testing.T) string {
	return made(t, "outdated.deb", `dpkg-deb -R "$2" deb; sed -i s/^supports=.*/supports=1/ deb/DEBIAN/preinst`+repack, released(t, "*.deb"), "0.1.0-1")
}

// brokenPackage is a later release whose commands all work, but for the server.
func brokenPackage(t *testing.T) string {
	return made(t, "broken.deb", `dpkg-deb -R "$2" deb
		echo 'package main; import "os"; func init() { if len(os.Args) > 1 && os.Args[1] == "server" { panic("this release does not start") } }' >broken.go
		echo "{\"Replace\": {\"$4/cmd/mcpraft/broken.go\": \"$PWD/broken.go\"}}" >overlay.json
		CGO_ENABLED=0 go build -C "$4" -trimpath -overlay "$PWD/overlay.json" -o "$PWD/deb/usr/bin/mcpraft" ./cmd/mcpraft`+repack, released(t, "*.deb"), "0.9.1-1", clone)
}

// nextRPM is the same commit as a later release.
func nextRPM(t *testing.T) string {
	return made(t, "next.rpm", `git clone -q "$2" .; git tag v0.9.1; make dist TAG=v0.9.1 PLATFORMS=linux/$3 RUNTIMES=none; cp dist/*.rpm "$1"`, clone, arch)
}

// previousPackage returns the deb that the previous release builds.
func previousPackage(t *testing.T) string {
	return made(t, "previous.deb", `git clone -q "$2" .; git checkout -q $4; git tag v0.8.0
		make dist TAG=v0.8.0 PLATFORMS=linux/$3 RUNTIMES=none; cp dist/*.deb "$1"`, clone, arch, clustertest.PreviousRelease(t))
}
