package packages

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func settingsFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "settings")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOnlyRegistriesAndRestrictionsComeFromAnNpmrc(t *testing.T) {
	t.Setenv("CORP_TOKEN", "secret")
	file := settingsFile(t, "\ufeff@corp:registry = \"https://npm.test/\"\r\n# registry=https://old.test\ncache=/srv\nmin-release-age=7\nignore-scripts\r\n//npm.test/:_authToken=${CORP_TOKEN} ; a note\n")
	got, err := npm{}.mirrors(&process.Command{Env: []string{"npm_config_globalconfig=" + os.DevNull, "NPM_CONFIG_USERCONFIG=" + file}})
	got = slices.DeleteFunc(got, func(variable string) bool { return slices.Contains(os.Environ(), variable) })
	want := []string{"npm_config_@corp:registry=https://npm.test/", "npm_config_min-release-age=7", "npm_config_ignore-scripts=true", "npm_config_//npm.test/:_authToken=secret"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestARunnersIndexReplacesThoseOfTheMachine(t *testing.T) {
	file := settingsFile(t, "cache-dir = '/srv'\n[[index]]\nname = 'corp'\nurl = 'https://pypi.test/simple'\n[[index]]\nurl = 'https://torch.test'\nexplicit = true\n")
	runner := &process.Command{Env: []string{"UV_CONFIG_FILE=" + file}}
	if got, err := (pypi{}).mirrors(runner); err != nil || len(got) == 0 || got[0] != "UV_INDEX=corp=https://pypi.test/simple" {
		t.Errorf("got %q, %v", got, err)
	}
	runner.Env = append(runner.Env, "UV_DEFAULT_INDEX=https://own.test/simple")
	if got, err := (pypi{}).mirrors(runner); err != nil || len(matching(got, registryVariable)) > 0 {
		t.Errorf("with an index of the runner: got %q, %v", got, err)
	}
}

func TestOnlyItsOwnSecretKeepsUvFromBuilding(t *testing.T) {
	const index = "UV_DEFAULT_INDEX=https://pypi.test/simple"
	for _, c := range []struct {
		env  []string
		want bool
	}{
		{[]string{index, "npm_config_//npm.test/:_authToken=hunter2-hunter2"}, false},
		{[]string{"UV_DEFAULT_INDEX=https://pypi.test/XkqTfLqwZrPTbWmc/simple"}, true},
		{[]string{index, "HOME=" + netrcHome(t, "pypi.test")}, true},
		{[]string{index, "HOME=" + netrcHome(t, "other.test")}, false},
	} {
		i := NewInstaller(t.TempDir(), nil, nil, nil)
		w, err := i.open(filepath.Join(t.TempDir(), "tree"), pypi{}, &process.Command{Env: c.env}, runtime{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := w.hasSecrets(); got != c.want {
			t.Errorf("%q: got %v", c.env, got)
		}
		_ = w.Close()
	}
}

func netrcHome(t *testing.T, host string) string {
	file := settingsFile(t, "machine "+host+"\nlogin ann\npassword hunter2\n")
	if err := os.Rename(file, filepath.Join(filepath.Dir(file), ".netrc")); err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(file)
}
