//go:build amd64 || arm64

package confine

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// updateVolume writes a version of a volume as the kubelet does, and calls observe after each step.
func updateVolume(t *testing.T, dir, version string, observe func(), files ...string) {
	t.Helper()
	previous, _ := os.Readlink(dir + "/..data")
	for _, name := range files {
		path := filepath.Join(dir, version, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		observe()
		must(t, os.WriteFile(path, []byte(version), 0o600))
	}
	must(t, os.Symlink(version, dir+"/..data_tmp"))
	observe()
	must(t, os.Rename(dir+"/..data_tmp", dir+"/..data"))
	observe()
	for _, name := range files {
		name, _, _ = strings.Cut(name, "/")
		_ = os.Symlink("..data/"+name, dir+"/"+name) // unless it exists
	}
	if previous != "" {
		must(t, os.RemoveAll(dir+"/"+previous))
	}
	observe()
}

func TestSecretsStayHiddenAtEveryStepOfAVolumeUpdate(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	volume, secrets := tr.path("docs"), []string{"key", "tls/key", "added"}
	for _, name := range secrets {
		tr.protected.Secret = append(tr.protected.Secret, volume+"/"+name)
	}
	updateVolume(t, volume, "..1", func() {}, "key", "tls/key", "tls/ca")
	var running []*program
	l := tr.launcher()
	updateVolume(t, volume, "..2", func() {
		for _, policy := range []Policy{tr.shield(), tr.strict(NoNetwork)} {
			p := start(t, l, policy)
			p.expect(true, "read", volume+"/tls/ca")
			running = append(running, p)
		}
		for _, p := range running {
			for _, version := range []string{"", "..data", "..1", "..2"} {
				for _, name := range secrets {
					p.expect(false, "read", filepath.Join(volume, version, name))
				}
			}
		}
	}, "key", "tls/key", "tls/ca", "added")
}

func TestVolumeVersionsChangeIfAProgramLosesAccess(t *testing.T) {
	requireLandlock(t)
	for _, c := range []struct {
		secret, read string // a policy with read is strict
		loses        bool
	}{
		{"", "", false},
		{"key", "", true},
		{"", ".", false},
		{"", "..data", false},
		{"key", ".", true},
		{"", "tls", true},
		{"", "tls/ca", true},
	} {
		t.Run("secret "+c.secret+" read "+c.read, func(t *testing.T) {
			tr := newTree(t)
			volume, policy, l := tr.path("volume"), tr.shield(), tr.launcher()
			if c.secret != "" {
				policy.Protected.Secret = append(policy.Protected.Secret, filepath.Join(volume, c.secret))
			}
			if c.read != "" {
				policy.Level, policy.Read = Strict, []string{filepath.Join(volume, c.read)}
			}
			updateVolume(t, volume, "..1", func() {}, "key", "tls/ca")
			used := []string{volume + "/tls/ca"}
			before, p := policy.VolumeVersions(used), start(t, l, policy)
			p.expect(true, "read", used[0])
			p.expect(!c.loses, "read", volume+"/key")
			updateVolume(t, volume, "..2", func() {}, "key", "tls/ca")
			p.expect(!c.loses, "read", used[0])
			if after := policy.VolumeVersions(used); slices.Equal(before, after) == c.loses {
				t.Errorf("the versions were %q, and are %q", before, after)
			}
			start(t, l, policy).expect(true, "read", used[0])
		})
	}
}

func TestVolumeVersionsOmitVolumesThatAProgramDoesNotRead(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	updateVolume(t, tr.path("unused"), "..1", func() {}, "key", "ca")
	updateVolume(t, tr.path("hidden"), "..1", func() {}, "key")
	tr.protected.Secret = []string{tr.path("unused/key"), tr.path("hidden/key")}
	if got := new(tr.shield()).VolumeVersions([]string{"/", tr.path("hidden/key")}); len(got) > 0 {
		t.Errorf("the versions are %q", got)
	}
}

func TestGrantPathOutlastsAnUpdate(t *testing.T) {
	tr := newTree(t)
	updateVolume(t, tr.path("volume"), "..1", func() {}, "ca")
	must(t, os.Symlink("volume", tr.path("link")))
	must(t, os.Mkdir(tr.path("docs/..ordinary"), 0o700))
	for path, want := range map[string]string{"link/ca": "volume/ca", "volume/..1/ca": "volume/ca", "docs/..ordinary": "docs/..ordinary"} {
		if got, err := GrantPath(tr.path(path)); got != tr.path(want) {
			t.Errorf("%s: got %q, %v", path, got, err)
		}
	}
}

func TestAStagedReplacementOfASecretIsDetected(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	key := tr.path("docs") + "/key"
	tr.protected.Secret = append(tr.protected.Secret, key)
	must(t, os.WriteFile(key+".staged", nil, 0o600))
	p := start(t, tr.launcher(), tr.shield())
	must(t, os.WriteFile(key+".new", nil, 0o600))
	for _, suffix := range []string{".new", ".staged"} {
		must(t, os.Rename(key+suffix, key))
		p.expect(p.Exposes(tr.protected.SecretFiles()), "read", key)
	}
	if !p.Exposes(tr.protected.SecretFiles()) {
		t.Error("the staged key was not detected")
	}
}
