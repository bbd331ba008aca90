package process

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
)

// networkVariables lists, in lower case, the variables that programs need in a corporate network. A
// child does not inherit them by default, because their URLs can contain passwords.
var networkVariables = strings.Fields(`
	http_proxy https_proxy all_proxy no_proxy node_use_env_proxy
	ssl_cert_file ssl_cert_dir node_extra_ca_certs requests_ca_bundle curl_ca_bundle
	npm_config_registry pip_index_url uv_index_url uv_default_index`)

const hashSeedVariable = "PYTHONHASHSEED"

// HashSeed returns the variable that makes Python order sets alike in all processes that get the same secret. Some
// servers build their tools' schemas from sets, which would change at each start. A caller who knew the seed could
// send keys that collide.
func HashSeed(secret []byte) string {
	sum := sha256.Sum256(append([]byte(hashSeedVariable), secret...))
	return fmt.Sprintf("%s=%d", hashSeedVariable, binary.BigEndian.Uint32(sum[:]))
}

// WithheldVariables returns the sorted names of this process's variables for proxies, CAs and package
// registries that the child did not receive.
func (p *Process) WithheldVariables() (names []string) {
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		lower := strings.ToLower(name)
		if value == "" || !slices.Contains(networkVariables, lower) || p.proxy != nil && strings.HasSuffix(lower, "_proxy") {
			continue // a sandbox with a proxy sets the proxy variables itself
		}
		if !slices.ContainsFunc(p.env, func(v string) bool { return strings.HasPrefix(strings.ToLower(v), lower+"=") }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
