package dist

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// goInstall is the beginning of a script in which Go finds the module in the clone, and nothing of it in a cache.
const goInstall = `
export GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)" GOPRIVATE=` + module + `
export GOPATH="$PWD/go" GOMODCACHE="$PWD/modules" GOBIN= GOFLAGS=-modcacherw
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.$1.insteadOf" GIT_CONFIG_VALUE_0=https://` + module + "\n"

// unpacked is a folder with the archive of the release.
func unpacked(t *testing.T) string {
	dir := t.TempDir()
	must(t, dir, `tar xzf "$1"`, released(t, "*_linux_*.tar.gz"))
	return dir
}

func TestEveryFormHasTheBytesThatGoInstallGives(t *testing.T) {
	dir := unpacked(t)
	must(t, dir, goInstall+`GOCACHE="$PWD/cache" CGO_ENABLED=0 go install -trimpath -ldflags='-s -w' $2/cmd/...@$3
		cmp go/bin/mcpraft mcpraft; cmp go/bin/mcpraft-pkcs11 mcpraft-pkcs11`, clone, module, version)
	must(t, dir, `mkdir deb rpm apk; dpkg-deb -x "$1" deb; rpm2archive -n - <"$2" | tar x -C rpm; tar xzf "$3" -C apk 2>/dev/null
		for form in deb rpm apk; do cmp mcpraft $form/usr/bin/mcpraft; done`, released(t, "*.deb"), released(t, "*.rpm"), released(t, "*.apk"))
	must(t, dir, `cmp mcpraft "$1/rootfs/usr/bin/mcpraft"`, bundle(t))
}

// A module leaves out some files of its repository, such as folders below one that is called vendor.
func TestWhatGoInstallGivesDoesItsJob(t *testing.T) {
	dir := t.TempDir()
	must(t, dir, goInstall+`go install $2/cmd/mcpraft@$3`, clone, module, version)
	wantWords(t, must(t, dir, `export HOME="$PWD" PATH="$PWD/go/bin:$PATH"; mcpraft version
		mcpraft exec --nodes 1 -- sh -ec 'mcpraft tools call demo__add a=20 b=22; curl -fsS "$MCPRAFT_ADDR/console/any/vendor/preact.js" >/dev/null'`),
		"mcpraft "+version+" (", "42")
}

func TestTwoPlacesMakeTheSameRelease(t *testing.T) {
	dir := t.TempDir()
	must(t, dir, `umask 077; git clone -q "$1" "other place"; cd "other place"; TZ=Asia/Tokyo GOAMD64=v3 make dist PLATFORMS=linux/$2 RUNTIMES=none
		grep -v _runtimes "$3/SHA256SUMS" | diff dist/SHA256SUMS -; cd dist; sha256sum -c SHA256SUMS; test "$(ls | wc -l)" = "$(($(wc -l <SHA256SUMS) + 1))"`, clone, arch, dist)
}

func TestTheBillsOfMaterialsSayWhatTheBinariesSay(t *testing.T) {
	dir := unpacked(t)
	notices := must(t, dir, "cat NOTICES")
	for _, program := range []string{"mcpraft", "mcpraft-pkcs11"} {
		type component struct{ Name, Version string }
		var bill struct {
			Metadata   struct{ Component component }
			Components []component
		}
		text, err := os.ReadFile(released(t, program+"_*.cdx.json"))
		if err != nil || json.Unmarshal(text, &bill) != nil {
			t.Fatalf("the bill of %s: %v\n%s", program, err, text)
		}
		if tools, _, _ := strings.Cut(string(text), `"component"`); strings.Contains(tools, "hashes") {
			t.Errorf("the bill depends on the machine that made it:\n%s", tools)
		}
		var got, want []string
		for _, c := range append(bill.Components, bill.Metadata.Component) {
			got = append(got, c.Name+" "+c.Version)
		}
		for line := range strings.Lines(must(t, dir, "go version -m $1", program)) {
			switch f := strings.Fields(line); f[0] {
			case program + ":":
				want = append(want, "std "+f[1])
			case "dep":
				wantWords(t, notices, "==== "+f[1]+" "+f[2]+"\n")
				fallthrough
			case "mod":
				want = append(want, f[1]+" "+f[2])
			}
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) || !slices.Contains(got, module+" "+version) {
			t.Errorf("the bill of %s has\n%q, the binary\n%q", program, got, want)
		}
	}
}

// Debian has no apk. It refuses the whole package for one header that is not of ustar or pax, where tar says nothing.
func TestTheAPKHasOnlyHeadersThatAPKReads(t *testing.T) {
	dir := t.TempDir()
	must(t, dir, `gzip -d <"$1" >all.tar`, released(t, "*.apk"))
	all, err := os.Open(filepath.Join(dir, "all.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	for r := tar.NewReader(all); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil || h.Format == tar.FormatGNU {
			t.Fatalf("%+v, %v", h, err)
		}
	}
}

func TestTheChartIsThatOfTheRelease(t *testing.T) {
	wantWords(t, must(t, "", `tar xzOf "$1" mcpraft/Chart.yaml`, released(t, "*.tgz")), "\nversion: "+number+"\n", `appVersion: "`+version+`"`)
	if plain := must(t, "", `cat "$1"`, released(t, "*_kubernetes.yaml")); strings.Contains(plain, "devel") || !strings.Contains(plain, "mcpraft:"+version) {
		t.Errorf("the rendering is not for %s:\n%s", version, plain)
	}
}

func TestTheLintersFindNothing(t *testing.T) {
	must(t, "", `lintian --fail-on error,warning "$1"`, released(t, "*.deb"))
	must(t, "", `rpmlint --strict --rpmlintrc "$1" "$2"`, filepath.Join(clone, "test/dist/testdata/rpmlintrc"), released(t, "*.rpm"))
	must(t, clone, `shellcheck packaging/linux/*.sh packaging/image/*.sh`)
}
