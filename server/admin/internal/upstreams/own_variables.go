package upstreams

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

const variablesPath = "secrets.variables"

// changesVariableUse reports whether the change from old to next can leave a sealed variable unused, or move
// the credential of the variables to another field.
func changesVariableUse(old, next *record.Upstream) bool {
	was, now := old.Package, next.Package
	if was == nil || now == nil {
		return false
	}
	return was.PersonalEnv != now.PersonalEnv || !slices.Equal(was.Args, now.Args) || !maps.Equal(was.Env, now.Env)
}

// variablesField returns the field that names the variables of the package. Personal keys take the credential.
func (s *upstreamSave) variablesField() *string {
	next := s.next
	field := &next.Credential
	if next.PersonalEnv != "" {
		field = &next.HeaderCredential
	}
	was := s.old.Package
	if !s.isPatch || was == nil || (was.PersonalEnv == "") == (next.PersonalEnv == "") {
		return field
	}
	if was.PersonalEnv == "" {
		next.HeaderCredential = s.old.Credential
		if next.Credential == s.old.Credential {
			next.Credential = ""
		}
	} else {
		next.Credential = s.old.HeaderCredential
		next.HeaderCredential = ""
	}
	return field
}

// dropsVariable reports whether a stored variable ends without getting a new value.
func (s *upstreamSave) dropsVariable(name string) bool {
	_, isPublic := s.next.Env[name]
	wasPublic := false
	if s.old.Package != nil {
		_, wasPublic = s.old.Package.Env[name]
	}
	isUsed := func(arg string) bool { return strings.Contains(arg, serverentry.Reference(name)) }
	isUnusedArgument := strings.HasPrefix(name, serverentry.ArgumentPrefix) && !slices.ContainsFunc(s.next.Args, isUsed)
	return slices.Contains(s.given.RemoveVariables, name) || isPublic && !wasPublic || isUnusedArgument
}

// planVariables stores the secret variables of a package, and names their credential in the upstream.
func (s *upstreamSave) planVariables() error {
	given := s.given.Variables
	if s.next.Package == "" {
		if len(given)+len(s.given.RemoveVariables) > 0 {
			return fault.InvalidField(variablesPath, "only a package receives variables").
				WithStep(fault.StepConfigure).
				WithHint("give a server with a URL headers, or set the variables of a command in the nodes' configuration")
		}
		return nil
	}
	s.next.Env = maps.Clone(s.next.Env)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if err := record.ValidVariable(name); err != nil {
			return atField(variablesPath+"."+name, err)
		}
		delete(s.next.Env, name)
	}
	field := s.variablesField()
	var stored record.Credential
	if *field != "" {
		var err error
		stored, err = operation.Optional(s.p.View.Credential(0, *field))
		if err != nil {
			return err
		}
	}
	retained := slices.DeleteFunc(slices.Clone(stored.Variables), func(name string) bool {
		_, replaced := given[name]
		return replaced || s.dropsVariable(name)
	})
	switch {
	case len(given) == 0 && len(retained) == len(stored.Variables):
		return nil
	case *field != "" && !s.isOwn(ownsecret.Variables, *field):
		return s.checkForeignVariables(*field, stored.Revision)
	case len(given)+len(retained) == 0:
		*field = ""
		return nil
	}
	name, err := s.storeVariables(&stored, retained)
	*field = name
	return err
}

// checkForeignVariables rejects a change of the variables in a credential that an administrator maintains separately.
func (s *upstreamSave) checkForeignVariables(credential string, revision uint64) error {
	names := slices.Concat(slices.Sorted(maps.Keys(s.given.Variables)), s.given.RemoveVariables)
	if len(names) == 0 {
		return nil
	}
	return fault.New(fault.Invalid, "cannot seal the variables %s: %s takes its variables from credential %s", strings.Join(names, ", "), s.next.Alias, credential).
		WithHint("store all of them with mcpraft credentials add %s --variable NAME --value-file FILE --if-revision %d, and add --force if files declare it; "+
			"refer to a secret in an argument as '${NAME}'", credential, revision).
		AtField(variablesPath)
}

// storeVariables writes the given variables and those retained from stored. It returns the name of their credential.
func (s *upstreamSave) storeVariables(stored *record.Credential, retained []string) (string, error) {
	if s.newDestination() != "" && len(retained) > 0 && !s.allowsMove([]string{stored.Name}) {
		return "", errOtherPackage(s.p, s.next.Alias, []string{stored.Name})
	}
	name, err := s.nameFor(ownsecret.Variables, nil)
	if err != nil {
		return "", err
	}
	before, _ := s.h.Sealer.OpenVariables(stored) // keepValues reports the error if a value is retained
	values := make(map[string]string)
	for _, variable := range retained {
		values[variable] = before[variable]
	}
	maps.Copy(values, s.given.Variables)
	content := ownsecret.VariablesCredential(values, stored.Variables...)
	if len(retained) > 0 {
		content.KeepFrom = []string{stored.Name}
	}
	unchanged := name == stored.Name && maps.Equal(before, values)
	s.p.Restated = append(s.p.Restated, name)
	return name, atField(variablesPath, s.store(name, content, unchanged))
}
