package homes

import (
	"context"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// RecordSharedKey commits record.Upstream.HadSharedKey if c gives a user's process a shared key. The process must not
// start after an error.
func (h *Home) RecordSharedKey(ctx context.Context, u *record.Upstream, c *process.Command) error {
	if h == nil || h.dir == "" || h.id.Shared() {
		return nil
	}
	needed, err := h.store.hasUnrecordedKey(ctx, u, c)
	if err != nil || !needed {
		return err
	}
	_, err = h.store.propose(ctx, h.id, &fsm.RecordSharedKey{Alias: u.Alias})
	return err
}

func (s *Store) hasUnrecordedKey(ctx context.Context, u *record.Upstream, c *process.Command) (bool, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false, err
	}
	defer view.Close()
	if view.Meta().ClusterVersion < fsm.DownloadsSince { // such a home has no FirstUsed, so its past counts as unknown
		return false, nil
	}
	stored, err := view.Upstream(0, u.Alias)
	if err != nil {
		return false, err
	}
	return !stored.HadSharedKey && hasSharedKey(view, u, c), nil
}

// keyRisk returns why a home of u can hold a copy of a shared key, or "".
func (s *Store) keyRisk(ctx context.Context, view *fsm.View, u *record.Upstream, home *record.Files) string {
	c, known := s.command(ctx, u)
	switch {
	case hasSharedKey(view, u, &c):
		return "the server has a shared key, and your files can hold a copy"
	case u.HadSharedKey:
		return "the server has had a shared key, and your files can hold a copy"
	case !known:
		return "the node with your files cannot check whether the server has a shared key"
	case home.FirstUsed < u.Created:
		return "your files are older than the gateway's record of the server's shared keys, and can hold a copy"
	}
	return ""
}

// hasSharedKey reports whether the processes of u can get a secret that is not their user's own.
func hasSharedKey(view *fsm.View, u *record.Upstream, c *process.Command) bool {
	for _, reference := range u.References() {
		credential, err := view.Credential(0, reference.Name)
		if err != nil || !credential.Login.Personal {
			return true
		}
	}
	return commandHasKey(c)
}

// commandHasKey reports whether c can hold a secret other than a personal key. A variable or an argument counts as a
// secret unless it is evidently a setting.
func commandHasKey(c *process.Command) bool {
	if len(c.EnvFiles) > 0 {
		return true
	}
	env := make(map[string]string)
	for _, name := range c.Pass {
		value := os.Getenv(name)
		if !plainVariable.MatchString(name) && value != "" && !isLocation(value) {
			return true
		}
		env[name] = value
	}
	for _, variable := range c.Env {
		name, value, _ := strings.Cut(variable, "=")
		env[name] = value
	}
	args := c.Args
	if c.Template != nil { // the filled values can contain the personal key
		args = c.Template.Args
		maps.Copy(env, c.Template.Env)
	}
	delete(env, c.PersonalEnv)

	personal := "${" + c.PersonalEnv + "}"
	for name, value := range env {
		if !strings.Contains(value, personal) && !isSetting(name, value) {
			return true
		}
	}
	args = slices.Clone(args)
	for i, arg := range args {
		if strings.Contains(arg, personal) {
			args[i] = ""
		}
	}
	return argumentsHaveKey(args)
}

// plainWord matches a word such as server or python3, or a small number.
const plainWord = `([a-z]{1,24}\d?|\d{1,4})`

var (
	// plainVariable matches the names of variables that describe the machine.
	plainVariable = regexp.MustCompile(`^(?i:PATH|HOME|USER|LANG|LC_\w+|TZ|TERM|NO_PROXY)$`)

	// plainValue matches a short word or number, such as debug or 8080.
	plainValue = regexp.MustCompile(`^([A-Za-z][A-Za-z_-]{0,11}|\d{1,5}(x\d{1,5})?)$`)

	// plainName matches the name of a package, a module or a file, with an optional version, or a list of such names.
	plainName = regexp.MustCompile(`^@?` + plainWord + `([-_./,\[]` + plainWord + `\]?)*((@|[=<>~]=|[<>])(latest|[\^~v]?\d[\d.]{0,15}))?$`)

	// wordAndDigit matches a name that is as likely to be a password, such as winter7.
	wordAndDigit = regexp.MustCompile(`^[a-z]+\d$`)

	// plainFlag matches the name of a flag, but not a short flag with its value, such as -pWinter26.
	plainFlag = regexp.MustCompile(`^(--?|-[A-Za-z]{1,3}|-[a-z]+(-[a-z]+)*|--[A-Za-z]+\d?([-_.][A-Za-z]+\d?)*)$`)

	// base64Value matches a key that can begin with a slash, like a path.
	base64Value = regexp.MustCompile(`^/[A-Za-z0-9+/]{19,}={0,2}$`)

	// userAndPassword matches a value such as app:secret, but not a host with its port.
	userAndPassword = regexp.MustCompile(`:.*\D`)

	// passwordName matches the abbreviations of password at the end of a name.
	passwordName = regexp.MustCompile(`(?i)(^-p|pw|pwd|pass)$`)

	// fileSuffix matches the end of a name such as API_KEY_FILE.
	fileSuffix = regexp.MustCompile(`(?i)[_-](file|path)$`)
)

func isSetting(name, value string) bool {
	switch {
	case value == "" || plainVariable.MatchString(name):
		return true
	case looksSecret(name, value):
		return false
	}
	namesSetting := redact.IsSetting(name, value) && !userAndPassword.MatchString(value)
	isPlain := plainValue.MatchString(value) || plainName.MatchString(value) && !wordAndDigit.MatchString(value)
	return isLocation(value) || isPlain || namesSetting
}

func argumentsHaveKey(args []string) bool {
	flag := ""
	for _, arg := range args {
		name, value := flag, arg
		flag = ""
		ownName, ownValue, hasValue := strings.Cut(arg, "=")
		switch {
		case !plainFlag.MatchString(ownName):
		case hasValue:
			name = ownName
			value = ownValue
		default:
			flag = arg
			continue
		}
		if name == "--env-file" || !isSetting(name, value) {
			return true
		}
	}
	return false
}

// looksSecret reports whether the value of a variable or a flag is a secret, or names a file with a secret.
func looksSecret(name, value string) bool {
	hasSecretName := redact.IsSecret(fileSuffix.ReplaceAllString(name, ""), value)
	namesPassword := passwordName.MatchString(name) && !isLocation(value) && strings.Trim(value, "0123456789.") != ""
	containsSecret := redact.Text(value) != value || isURL(value) && len(redact.URLSecrets(value)) > 0
	looksRandom := !isLocation(value) && redact.LooksRandom(value)
	return hasSecretName || namesPassword || containsSecret || looksRandom
}

func isLocation(value string) bool {
	if base64Value.MatchString(value) && strings.ContainsAny(value, "+=") {
		return false
	}
	for _, prefix := range []string{"/", "./", "~/", "${HOME}", confine.HomeMarker} {
		if strings.HasPrefix(value, prefix) {
			return true
		}
	}
	return value == "." || isURL(value)
}

func isURL(value string) bool { return strings.Contains(value, "://") }
