package packages

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// This file finds the registries that npx and uvx would use as the node's user, and the settings that restrict what
// they install. A download runs in an empty home, and gets them as variables. Other settings, such as a cache or a
// prefix, must not reach it.

const (
	maxSettingsFile = 1 << 20
	npmPrefix       = "npm_config_"
	netrcVariable   = "NETRC"
)

var (
	npmMirrorVariable = regexp.MustCompile(`(?i)^npm_config_((@[^:=]+:)?registry|//[^=]+:(_authToken|_auth|username|_password)|min.release.age|before|ignore.scripts)=`)
	uvMirrorVariable  = regexp.MustCompile(`^UV_(EXCLUDE_NEWER|DEFAULT_INDEX|INDEX|EXTRA_INDEX_URL|FIND_LINKS|INDEX_(URL|STRATEGY|\w+_USERNAME|\w+_PASSWORD))=`)

	npmrcLine      = regexp.MustCompile(`(?m)^[ \t]*"?([^\s;#="]+)"?[ \t]*(?:=[ \t]*["']?([^\s"']+)|\r?$)`)
	npmrcReference = regexp.MustCompile(`\$\{(\w+)\??\}`)
)

// settingOf returns the value of a variable for runner, or else for the node.
func settingOf(runner *process.Command, name string) (value string) {
	for _, variable := range slices.Concat(os.Environ(), runner.Env) {
		if key, found, _ := strings.Cut(variable, "="); strings.EqualFold(key, name) {
			value = found
		}
	}
	return value
}

// withoutSettingsOf returns runner without the variables that start with prefix. A registry's token must not reach the
// package manager of the other registry.
func withoutSettingsOf(prefix string, runner *process.Command) *process.Command {
	without := func(list []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(variable string) bool { return strings.HasPrefix(strings.ToLower(variable), prefix) })
	}
	c := *runner
	c.Env = without(c.Env)
	c.Pass = without(c.Pass)
	c.EnvFiles = without(c.EnvFiles)
	return &c
}

func (npm) foreignPrefix() string  { return "uv_" }
func (pypi) foreignPrefix() string { return npmPrefix }

func matching(variables []string, pattern *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Clone(variables), func(variable string) bool { return !pattern.MatchString(variable) })
}

// readSettings returns the text of a file, or nil if it does not exist or belongs to another user.
func readSettings(path string) ([]byte, error) {
	text, err := savedfile.Read(path, maxSettingsFile)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	return text, err
}

// npmrcFiles returns the machine's npmrc file, and that of the node's user.
func npmrcFiles(runner *process.Command) []string {
	global := []string{"/etc/npmrc"} // Debian's
	if node, err := runner.Find("node"); err == nil {
		node, _ = filepath.EvalSymlinks(node)
		global = slices.Insert(global, 0, filepath.Join(node, "../../etc/npmrc"))
	}
	return []string{
		cmp.Or(settingOf(runner, npmPrefix+"globalconfig"), firstExisting(global), os.DevNull),
		cmp.Or(settingOf(runner, npmPrefix+"userconfig"), filepath.Join(settingOf(runner, "HOME"), ".npmrc")),
	}
}

// npmrcVariables returns the settings in the npmrc files. Later entries take precedence.
func npmrcVariables(runner *process.Command) (variables []string, err error) {
	expand := func(reference string) string { // npm expands the runner's other variables
		return cmp.Or(os.Getenv(npmrcReference.FindStringSubmatch(reference)[1]), reference)
	}
	for _, file := range npmrcFiles(runner) {
		text, err := readSettings(file)
		if err != nil {
			return nil, fmt.Errorf("cannot read the settings of npm: %w", err)
		}
		for _, match := range npmrcLine.FindAllStringSubmatch(string(text), -1) {
			value := cmp.Or(match[2], "true") // a key alone is a switch
			variables = append(variables, npmPrefix+match[1]+"="+npmrcReference.ReplaceAllStringFunc(value, expand))
		}
	}
	return variables, nil
}

// npmCAFiles returns the npmrc files, which can contain CAs, and the files of CAs that they name.
func npmCAFiles(runner *process.Command) []string {
	paths := npmrcFiles(runner)
	variables, _ := npmrcVariables(runner) // a download reports the error
	for _, variable := range variables {
		if path, ok := strings.CutPrefix(variable, npmPrefix+"cafile="); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

func (npm) mirrors(runner *process.Command) ([]string, error) {
	variables, err := npmrcVariables(runner)
	return matching(slices.Concat(variables, os.Environ()), npmMirrorVariable), err
}

// uvSettings holds the indexes in a uv.toml file.
type uvSettings struct {
	IndexURL      string   `toml:"index-url"`
	ExtraIndexURL []string `toml:"extra-index-url"`
	FindLinks     []string `toml:"find-links"`
	IndexStrategy string   `toml:"index-strategy"`
	ExcludeNewer  any      `toml:"exclude-newer"`
	Index         []struct {
		Name, URL         string
		Default, Explicit bool
	}
}

// variables returns s as the variables of uv.
func (s *uvSettings) variables() (variables []string) {
	var indexes []string
	defaultIndex := s.IndexURL
	for _, index := range s.Index {
		address := index.URL
		if index.Name != "" { // the name selects the variables with its password
			address = index.Name + "=" + address
		}
		switch {
		case index.Explicit:
		case index.Default:
			defaultIndex = address
		default:
			indexes = append(indexes, address)
		}
	}
	add := func(name, value string) {
		if value != "" {
			variables = append(variables, name+"="+value)
		}
	}
	add("UV_DEFAULT_INDEX", defaultIndex)
	add("UV_INDEX", strings.Join(append(indexes, s.ExtraIndexURL...), " "))
	add("UV_FIND_LINKS", strings.Join(s.FindLinks, ","))
	add("UV_INDEX_STRATEGY", s.IndexStrategy)
	limit, _ := s.ExcludeNewer.(string) // it can also be false
	add("UV_EXCLUDE_NEWER", limit)
	return variables
}

func (pypi) mirrors(runner *process.Command) ([]string, error) {
	variables, err := uvVariables(runner)
	if err != nil {
		return nil, err
	}
	own, _ := runner.Environment() // on error, the download does not start
	ownIndexes := matching(own, registryVariable)
	if len(ownIndexes) > 0 { // uv would prefer any further index to the runner's
		variables = slices.DeleteFunc(variables, registryVariable.MatchString)
	}
	netrc := cmp.Or(settingOf(runner, netrcVariable), filepath.Join(settingOf(runner, "HOME"), ".netrc"))
	text, err := readSettings(netrc)
	if err != nil {
		return nil, fmt.Errorf("cannot read the passwords for uv: %w", err)
	}
	words := strings.Fields(string(text))
	for _, index := range registryURLs(slices.Concat(variables, ownIndexes)) {
		if slices.Contains(words, index.Hostname()) || slices.Contains(words, "default") {
			return append(variables, netrcVariable+"="+netrc), nil
		}
	}
	return variables, nil
}

// uvVariables returns the indexes in the uv.toml files and in the node's variables. Later entries take precedence.
func uvVariables(runner *process.Command) (variables []string, err error) {
	userDir := cmp.Or(settingOf(runner, "XDG_CONFIG_HOME"), filepath.Join(settingOf(runner, "HOME"), ".config"))
	files := []string{"/etc/uv/uv.toml", filepath.Join(userDir, "uv/uv.toml")}
	if file := settingOf(runner, "UV_CONFIG_FILE"); file != "" {
		files = []string{file}
	}
	for _, file := range files {
		text, err := readSettings(file)
		if err != nil {
			return nil, fmt.Errorf("cannot read the settings of uv: %w", err)
		}
		var settings uvSettings
		if err := toml.Unmarshal(text, &settings); err != nil {
			return nil, fmt.Errorf("cannot read the settings of uv in %s: %w", file, err)
		}
		variables = append(variables, settings.variables()...)
	}
	return append(variables, matching(os.Environ(), uvMirrorVariable)...), nil
}
