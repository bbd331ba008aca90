package setup

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// replace saves c, and then points its entry to the node. If to is nil, it removes the entry. former is the
// change that c converts, or nil.
func (j *journal) replace(c, former *change, to *clientfile.Entry) error {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return err
	}
	entry, _, _ := c.client().Get(file.Text, c.Name) // openFile has parsed the file
	if former == nil && !c.matches(file.Text, c.Original) || former != nil && !cli.IsOwnEntry(entry) {
		return fault.New(fault.Conflict, "the entry changed during the test; run the command again")
	}
	var after []byte
	if to == nil {
		after, err = c.client().Remove(file.Text, c.Name)
	} else {
		after, err = c.redirect(file.Text, *to)
	}
	if err != nil {
		return err
	}
	c.Previous = c.Written
	if old := j.find(c.File, c.Project, c.Name); old != nil {
		if former != nil {
			c.Previous = cmp.Or(former.versionOf(entry), former.Written)
		} else if old.Original != "" && !old.matches(file.Text, old.Original) { // the user has written a new definition
			if _, err := j.archive(old); err != nil {
				return err
			}
		}
		j.forget(old)
	}
	j.Changes, c.Pending = append(j.Changes, c), true
	if err := j.commit(file, after); err != nil {
		return err
	}
	c.Pending = false
	return j.save()
}

// update points the entry of c to another binary or context. found is false if the entry no longer leads
// to where setup pointed it.
func (j *journal) update(c *change, to clientfile.Entry) (found, changed bool, err error) {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return false, false, err
	}
	entry, _, _ := c.client().Get(file.Text, c.Name) // openFile has parsed the file
	version, server, w := c.versionOf(entry), cli.WrappedCommand(entry), workspace.WrapperOf(entry)
	var after []byte
	switch line := commandLine(to); {
	case c.Runs == runsInClient && server != nil: // the user owns the rest of the entry
		if line = slices.Concat(line, []string{"--"}, server); slices.Equal(line, commandLine(entry)) {
			return true, false, nil
		}
		c.Previous = cmp.Or(version, c.Written)
		if _, err = c.redirect(file.Text, to); err == nil {
			after, err = c.client().RedirectCommand(file.Text, file.Text, c.Name, line)
		}
	case w != nil && w.ConfigHome != "" && server == nil && c.Runs != runsInClient && w.Server == c.Upstream: // the user owns the other flags and keys
		if line = repoint(entry, to); slices.Equal(line, commandLine(entry)) {
			return true, false, nil
		}
		var written []byte
		if after, err = c.client().RedirectCommand(file.Text, file.Text, c.Name, line); err == nil {
			written, err = c.client().Copy(nil, after, c.Name)
			c.Previous, c.Written = c.Written, cmp.Or(string(written), c.Written)
		}
	case version == "" || c.Runs != runsInClient && sameConnection(entry, to):
		return version != "", false, nil
	default:
		c.Previous = version
		after, err = c.redirect(file.Text, to)
	}
	if err == nil {
		err = j.commit(file, after)
	}
	return true, err == nil, err
}

// repoint returns the command line of e with the binary and the context of to.
func repoint(e, to clientfile.Entry) []string {
	line := append([]string{to.Command}, e.Args...)
	for _, flag := range []string{"--context", "--config-home"} {
		if at := slices.Index(line[:len(line)-1], flag); at >= 0 {
			line[at+1] = workspace.FlagValue(to.Args, flag)
		}
	}
	return line
}

func commandLine(e clientfile.Entry) []string { return append([]string{e.Command}, e.Args...) }

// commit saves the journal before it writes the client's file.
func (j *journal) commit(file *cli.ClientFile, text []byte) error {
	if err := file.Writable(); err != nil {
		return err
	}
	if err := j.save(); err != nil {
		return err
	}
	return file.Replace(text)
}

// redirect returns doc with the entry pointed to the node. If the server runs in the client, its original
// command follows that of to. redirect derives Written from Original, so that settings that the user has
// changed in doc still count as a modification.
func (c *change) redirect(doc []byte, to clientfile.Entry) ([]byte, error) {
	original := []byte(c.Original)
	edit := func(doc []byte) ([]byte, error) { return c.client().Redirect(doc, c.Name, to) }
	if c.Runs == runsInClient {
		server, _, _ := c.client().Get(original, c.Name)
		line := slices.Concat(commandLine(to), []string{"--"}, commandLine(server))
		edit = func(doc []byte) ([]byte, error) { return c.client().RedirectCommand(doc, original, c.Name, line) }
	}
	written, err := edit(original)
	if err != nil {
		return nil, err
	}
	c.Written = string(written)
	return edit(doc)
}

// versionOf returns the replacement that has the same connection as e, or "".
func (c *change) versionOf(e clientfile.Entry) string {
	for _, version := range []string{c.Written, c.Previous} {
		if written, ok, _ := c.client().Get([]byte(version), c.Name); ok && sameConnection(e, written) {
			return version
		}
	}
	return ""
}

func sameConnection(a, b clientfile.Entry) bool {
	return a.URL == b.URL && a.Command == b.Command && slices.Equal(a.Args, b.Args) && maps.Equal(a.Headers, b.Headers) && maps.Equal(a.Env, b.Env)
}

// restore puts the original entry of c back, unless the user has modified or deleted the replacement. A
// modified entry that still has the server's command retains the modifications.
func (c *change) restore(dryRun bool) (modified bool, err error) {
	file, err := openFile(c.client(), c.File)
	if err != nil || c.matches(file.Text, c.Original) {
		return false, err
	}
	entry, _, _ := c.client().Get(file.Text, c.Name) // openFile has parsed the file
	var after []byte
	switch intact := c.matches(file.Text, c.Written, c.Previous); {
	case !intact && cli.WrappedCommand(entry) != nil:
		after, err = c.client().RedirectCommand(file.Text, file.Text, c.Name, cli.WrappedCommand(entry))
	case !intact:
		return true, nil
	case c.Original == "":
		after, err = c.client().Remove(file.Text, c.Name)
	default:
		after, err = c.client().Copy(file.Text, []byte(c.Original), c.Name)
	}
	if err := cmp.Or(err, file.Writable()); err != nil || dryRun {
		return false, err
	}
	return false, file.Replace(after)
}
