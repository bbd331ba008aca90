package devnode

import (
	"slices"
	"testing"
)

func TestProgramsOfDevGetWhatReachesTheNetworkAndNoToken(t *testing.T) {
	got := PassedFrom([]string{
		"HTTPS_PROXY=http://proxy.example:8080", "no_proxy=localhost", "NODE_EXTRA_CA_CERTS=/ca.pem", "npm_config_registry=https://r.example",
		"NPM_CONFIG_CAFILE=/ca.pem", "UV_INDEX_URL=https://r.example", "PIP_INDEX_URL=https://r.example", "DOCKER_HOST=unix:///run/d.sock",
		"PUPPETEER_SKIP_DOWNLOAD=1", "PYENV_ROOT=/opt/pyenv",
		"NODE_OPTIONS=--use-openssl-ca --max-old-space-size=4096",
		"GITHUB_TOKEN=t", "AWS_SECRET_ACCESS_KEY=s", "npm_config__authToken=t", "npm_config_//r.example/:_password=p", "UV_PUBLISH_TOKEN=t",
		"UV_INDEX_R_PASSWORD=p", "EDITOR=vi", "MCPRAFT_TOKEN=t",
	})
	want := []string{
		"DOCKER_HOST", "HTTPS_PROXY", "NODE_EXTRA_CA_CERTS", "NODE_OPTIONS", "NPM_CONFIG_CAFILE", "PIP_INDEX_URL", "PUPPETEER_SKIP_DOWNLOAD", "PYENV_ROOT", "UV_INDEX_URL", "no_proxy", "npm_config_registry",
	}
	if !slices.Equal(got, want) {
		t.Errorf("passed: %q\nwant:   %q", got, want)
	}
}

func TestProgramsOfDevGetNoDebuggerOfAnEditor(t *testing.T) {
	for _, options := range []string{"--require /editor/bootloader.js", "--inspect=0", "--inspect-brk", "-r ./x.js", "--import=tsx"} {
		if got := PassedFrom([]string{"NODE_OPTIONS=" + options}); len(got) > 0 {
			t.Errorf("NODE_OPTIONS=%s is passed", options)
		}
	}
}
