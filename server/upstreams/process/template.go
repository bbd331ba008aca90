package process

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// ArgumentVariable is followed by a number from 0 in the names of the variables that carry arguments to a loader.
const ArgumentVariable = "MCPRAFT_ARG_"

// A Template has the arguments and variables of a package. ${NAME} refers to a secret variable, ${HOME} to the
// process's home directory, and $${ is a literal ${.
type Template struct {
	Args []string
	Env  map[string]string
}

var reference = regexp.MustCompile(`\$\$\{|\$\{([\w.-]+)\}`)

// Expand replaces the references in a string of a Template with the results of lookup.
func Expand(text string, lookup func(name string) string) string {
	return reference.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$${" {
			return "${"
		}
		return lookup(match[2 : len(match)-1])
	})
}

// Fill adds the secret variables to c, and its Template with their values. Call it after adding a personal key.
func (c *Command) Fill(secrets map[string]string) (err error) {
	if c.Template == nil {
		return nil
	}
	personal, inArguments := variable(c.Env, c.PersonalEnv), true
	lookup := func(name string) string {
		value, known := secrets[name]
		switch {
		case name == "HOME":
			return confine.HomeMarker
		case inArguments && c.Loader == nil:
			err = fmt.Errorf("its program is not a script, so the process list would show ${%s}; pass it only as a variable", name)
		case name == c.PersonalEnv:
			return personal
		case !known:
			err = fmt.Errorf("its credential has no variable %s", name)
		}
		return value
	}
	c.Args, c.Env = nil, slices.Clone(c.Env)
	for _, arg := range c.Template.Args {
		c.Args = append(c.Args, Expand(arg, lookup))
	}
	inArguments = false
	env := make(map[string]string)
	maps.Copy(env, secrets)
	for name, text := range c.Template.Env {
		env[name] = Expand(text, lookup)
	}
	delete(env, c.PersonalEnv)
	for _, name := range slices.Sorted(maps.Keys(env)) {
		c.Env = append(c.Env, name+"="+env[name])
	}
	return err
}

// commandLine returns the arguments of the program, and the variables for its loader.
func (c *Command) commandLine() (args, env []string) {
	if c.Loader == nil {
		return c.Args, nil
	}
	for i, arg := range c.Args {
		env = append(env, ArgumentVariable+strconv.Itoa(i)+"="+arg)
	}
	return c.Loader, env
}
