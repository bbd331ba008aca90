package record

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxVariables is the number of variables in a credential.
const MaxVariables = 64

var (
	variableName = regexp.MustCompile(`^[a-zA-Z_][\w.-]{0,127}$`)

	// launcherVariable matches the variables that can change what a launcher downloads or executes.
	launcherVariable = regexp.MustCompile(`(?i)^(` + strings.Join(strings.Fields(`
		PATH HOME SHELL SHELLOPTS BASHOPTS ENV IFS PS4 CDPATH ZDOTDIR TMPDIR PREFIX DESTDIR (BASH|XDG|MCPRAFT)_.*
		(LD|DYLD|GLIBC|OPENSSL)_.* GCONV_PATH LOCPATH HOSTALIASES LOCALDOMAIN RES_OPTIONS
		((HTTP|HTTPS|ALL|NO)_)?PROXY SSL_CERT_(FILE|DIR) SSLKEYLOGFILE (CURL|REQUESTS)_CA_BUNDLE NETRC
		NODE NODE_(OPTIONS|PATH|EXTRA_CA_CERTS|COMPILE_CACHE|TLS_.*|USE_.*|REPL_.*|GYP_.*) NODEJS_ORG_MIRROR
		(NPM_CONFIG|COREPACK|NVM|VOLTA|ASDF|MISE|PYENV|UV|PIP|CONDA|DOCKER|CONTAINERS)_.* CONTAINER_(HOST|CONNECTION)
		PYTHON(PATH|HOME|STARTUP|USERBASE|WARNINGS|INSPECT|BREAKPOINT|EXECUTABLE|PLATLIBDIR|PYCACHEPREFIX)? VIRTUAL_ENV
		GIT_(SSH.*|SSL.*|CONFIG.*|EXEC_PATH|ASKPASS|PROXY_COMMAND|TEMPLATE_DIR) SSH_ASKPASS
		CC CXX PERL5(OPT|LIB) RUBY(OPT|LIB) JAVA_TOOL_OPTIONS _JAVA_OPTIONS GODEBUG`), "|") + `)$`)
)

// IsLauncherVariable reports whether a variable can change what a launcher downloads or executes.
func IsLauncherVariable(name string) bool { return launcherVariable.MatchString(name) }

// ValidVariable returns an error unless the API can set the named variable for a package. The error
// omits a malformed name, which can be a misplaced secret.
func ValidVariable(name string) error {
	switch {
	case !variableName.MatchString(name):
		return fault.New(fault.Invalid, "invalid variable name: must have 1 to 128 letters, digits, _, . and -, and start with a letter or _").
			AtField("variables")
	case IsLauncherVariable(name):
		return fault.New(fault.Invalid, "invalid variable %s: it controls the launcher, so only the node sets it", name).
			AtField("variables").
			WithHint("omit the variable")
	}
	return nil
}

func (c *Credential) validateVariables(p *problems) {
	if c.Kind != CredentialVariables {
		if len(c.Variables) > 0 {
			p.add("variables", "requires kind variables")
		}
		return
	}
	if p.count("variables", len(c.Variables), MaxVariables); c.Header != "" {
		p.add("header", "cannot be used with kind variables")
	}
	for i, name := range c.Variables {
		if err := ValidVariable(name); err != nil {
			p.add("variables", "has an %s", fault.As(err).Message)
		} else if slices.Contains(c.Variables[:i], name) {
			p.add("variables", "lists %s twice", name)
		}
	}
}

// VariableLine returns the line that stands for a value in the secret of a credential of kind variables.
// It is the value itself, or a JSON string if the value would not survive in a text file.
func VariableLine(value string) string {
	if value != "" && value[0] != '"' && value == strings.TrimSpace(value) && !strings.ContainsFunc(value, unicode.IsControl) {
		return value
	}
	quoted, _ := json.Marshal(value) // strings always encode
	return string(quoted)
}

// Environment returns the variables of c, given its opened secret. Its errors never
// contain a value.
func (c *Credential) Environment(secret string) (map[string]string, error) {
	lines := strings.Split(secret, "\n")
	if len(lines) != len(c.Variables) {
		return nil, fault.InvalidField("secret", "it has %d lines for %d variables", len(lines), len(c.Variables)).
			WithHint("put each value on a separate line, in the order of the variables; write a value with line breaks as a JSON string")
	}
	values := make(map[string]string, len(lines))
	for i, line := range lines {
		value := strings.TrimSuffix(line, "\r")
		if strings.HasPrefix(value, `"`) && json.Unmarshal([]byte(value), &value) != nil || strings.Contains(value, "\x00") {
			return nil, fault.New(fault.Invalid, "invalid value for %s: must have no NUL character, and be a JSON string if it starts with a quotation mark", c.Variables[i]).
				AtField("secret")
		}
		values[c.Variables[i]] = value
	}
	return values, nil
}
