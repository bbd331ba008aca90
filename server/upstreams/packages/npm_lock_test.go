package packages

import (
	"slices"
	"strings"
	"testing"
)

// sampleLock was resolved on x64, through a mirror that lacks the binary of "tool" for arm64.
const sampleLock = `{"lockfileVersion": 3, "mcpraftCpu": "x64", "packages": {
	"": {"dependencies": {"server": "latest"}},
	"node_modules/server": {"dependencies": {"@s/tool": "next", "b": "npm:@s/real@latest", "c": "https://host.test/c.tgz"},
		"optionalDependencies": {"watcher": "^1", "old": "1", "musl": "1"}, "peerDependencies": {"peer": "1"}, "peerDependenciesMeta": {"peer": {"optional": true}}},
	"node_modules/@s/tool": {"optionalDependencies": {"tool-x64": "1", "tool-arm64": "1"}},
	"node_modules/@s/tool/node_modules/tool-x64": {"optional": true, "os": ["linux"], "cpu": "x64", "engines": {"node": ">= 18 || ^16.1"}},
	"node_modules/watcher": {"optional": true, "dependencies": {"events": "1", "peer": "1"}},
	"node_modules/events": {"optional": true, "os": ["!linux"], "engines": ["node >= 0.2"]},
	"node_modules/peer": {"optional": true},
	"node_modules/old": {"optional": true, "engines": {"node": "<10"}},
	"node_modules/musl": {"optional": true, "libc": ["musl"]}
}}`

var linuxX64 = platform{os: "linux", cpu: "x64", libc: "glibc", node: "v26.1.0"}

func TestOnlyThePackagesOfThePlatformAreExpected(t *testing.T) {
	lock, err := parseNPMLock([]byte(sampleLock))
	if err != nil {
		t.Fatal(err)
	}
	for p, want := range map[platform]string{
		linuxX64: "@s/tool tool-x64 server",
		{os: "darwin", cpu: "arm64", libc: "musl", node: "v8.0.0"}: "@s/tool events musl old peer server watcher",
	} {
		var names []string
		for _, dir := range lock.expected(p) {
			names = append(names, nameIn(dir))
		}
		if !slices.Equal(names, strings.Fields(want)) {
			t.Errorf("%v: got %v, want %s", p, names, want)
		}
	}
}

func TestAnotherArchitectureNeedsItsOwnBinary(t *testing.T) {
	arm := linuxX64
	arm.cpu = "arm64"
	lock, _ := parseNPMLock([]byte(sampleLock))
	if err := lock.checkCPU(linuxX64); err != nil {
		t.Error(err)
	}
	if err := lock.checkCPU(arm); err == nil || !strings.Contains(err.Error(), "@s/tool for x64, but none for this node's arm64") {
		t.Errorf("without the binary: %v", err)
	}
	lock.Packages["node_modules/tool-arm64"] = npmEntry{Optional: true, CPU: []any{"arm64"}}
	if err := lock.checkCPU(arm); err != nil {
		t.Errorf("with the binary: %v", err)
	}
}

func TestALockLosesItsTagsButNotItsSources(t *testing.T) {
	text, err := freeze([]byte(sampleLock))
	if err != nil {
		t.Fatal(err)
	}
	lock, _ := parseNPMLock(text)
	server := lock.Packages["node_modules/server"].Dependencies
	got := []string{lock.Packages[""].Dependencies["server"], server["@s/tool"], server["b"], server["c"]}
	if want := []string{"*", "*", "npm:@s/real@*", "https://host.test/c.tgz"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzNPMLock(f *testing.F) {
	f.Add([]byte(sampleLock))
	f.Fuzz(func(t *testing.T, text []byte) {
		text, err := freeze(text)
		if err != nil {
			return
		}
		lock, err := parseNPMLock(text)
		if err != nil {
			return
		}
		for _, dir := range lock.expected(linuxX64) {
			if _, ok := lock.Packages[dir]; !ok {
				t.Errorf("%q is expected, but has no entry", dir)
			}
		}
	})
}
