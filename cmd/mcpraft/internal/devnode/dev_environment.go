package devnode

import (
	"os"
	"slices"
	"strings"
)

// NodeVariable is set in the environment of nodes started by mcpraft dev or mcpraft setup.
const NodeVariable = "MCPRAFT_DEV_NODE"

// PassedVariables returns the names of the environment variables that this node passes to all stdio
// servers. It returns nil unless NodeVariable is set.
func PassedVariables() []string {
	if os.Getenv(NodeVariable) == "" {
		return nil
	}
	return PassedFrom(os.Environ())
}

// devPassed lists, in lower case, the variables that stdio servers inherit from mcpraft dev so that
// they behave as when started from a shell.
var devPassed = strings.Fields(`
	http_proxy https_proxy ftp_proxy all_proxy no_proxy node_use_env_proxy
	ssl_cert_file ssl_cert_dir node_extra_ca_certs node_use_system_ca requests_ca_bundle curl_ca_bundle aws_ca_bundle
	git_ssl_cainfo nix_ssl_cert_file httplib2_ca_certs grpc_default_ssl_roots_file_path deno_cert deno_tls_ca_store
	goproxy gosumdb goprivate gonoproxy gonosumdb bun_config_registry hf_endpoint hf_home electron_mirror
	docker_host docker_context docker_config docker_cert_path docker_tls_verify
	nvm_dir volta_home fnm_dir pnpm_home bun_install deno_dir pyenv_root virtual_env conda_prefix asdf_dir asdf_data_dir
	mise_data_dir rbenv_root gem_home java_home dotnet_root cargo_home rustup_home goroot gopath
	logname shell term display wayland_display xauthority
	xdg_runtime_dir xdg_config_home xdg_cache_home xdg_data_home xdg_state_home`)

// devPassedPrefixes are the variable prefixes of package and browser installers.
var devPassedPrefixes = []string{"npm_config_", "uv_", "pip_", "corepack_", "puppeteer_", "playwright_"}

// secretParts are substrings that mark a variable as a secret, which only --env may pass on.
var secretParts = []string{"token", "auth", "password", "username", "secret", "_key", "_otp"}

// PassedFrom returns the names of the variables in environ that stdio servers of a dev cluster
// inherit.
func PassedFrom(environ []string) []string {
	var names []string
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if passesInDev(strings.ToLower(name), value) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func passesInDev(name, value string) bool {
	if name == "node_options" {
		return safeNodeOptions(value)
	}
	if slices.Contains(devPassed, name) {
		return true
	}
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	holds := func(part string) bool { return strings.Contains(name, part) }
	return slices.ContainsFunc(devPassedPrefixes, begins) && !slices.ContainsFunc(secretParts, holds)
}

// safeNodeOptions reports whether the Node.js options neither preload code nor start a debugger.
// Editors set such options in their integrated terminals.
func safeNodeOptions(options string) bool {
	return !slices.ContainsFunc(strings.Fields(options), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return name == "-r" || slices.ContainsFunc([]string{"--require", "--import", "--loader", "--experimental-loader", "--inspect", "--debug"},
			func(risky string) bool { return strings.HasPrefix(name, risky) })
	})
}
