package setup

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/clientfile"
	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// replace saves c, and then points its entry to the node. If to is nil, it removes the entry.
func (j *journal) replace(c *change, to *clientfile.Entry) error {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return err
	}
	if !c.matches(file.Text, c.Original) {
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
	if old := j.find(c.File, c.Name); old != nil {
		if old.Original != "" && !old.matches(file.Text, old.Original) { // the user has written a new definition
			if _, err := j.archive(old); err != nil {
				return err
			}
		}
		j.forget(old)
	}
	c.Previous, j.Changes = c.Written, append(j.Changes, c)
	return j.commit(file, after)
}

// update points the entry of c to another address or token. found is false if the entry no longer leads
// to where setup pointed it.
func (j *journal) update(c *change, to clientfile.Entry) (found, changed bool, err error) {
	file, err := openFile(c.client(), c.File)
	if err != nil {
		return false, false, err
	}
	entry, _, _ := c.client().Get(file.Text, c.Name) // openFile has parsed the file
	version := c.versionOf(entry)
	if version == "" || sameConnection(entry, to) {
		return version != "", false, nil
	}
	c.Previous = version
	after, err := c.redirect(file.Text, to)
	if err == nil {
		err = j.commit(file, after)
	}
	return true, err == nil, err
}

// commit saves the journal before it writes the client's file. Other users of the machine can reach
// the node, so a file with a token becomes private.
func (j *journal) commit(file *cli.ClientFile, text []byte) error {
	if err := file.Writable(); err != nil {
		return err
	}
	if err := j.save(); err != nil {
		return err
	}
	file.Mode &= 0o700
	return file.Replace(text)
}

// redirect returns doc with the entry pointed to the node. It derives Written from Original, so that
// settings that the user has changed in doc still count as a modification.
func (c *change) redirect(doc []byte, to clientfile.Entry) ([]byte, error) {
	written, err := c.client().Redirect([]byte(c.Original), c.Name, to)
	if err != nil {
		return nil, err
	}
	c.Written = string(written)
	return c.client().Redirect(doc, c.Name, to)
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

// restore puts the original entry of c back, unless the user has modified or deleted the replacement.
func (c *change) restore(dryRun bool) (modified bool, err error) {
	file, err := openFile(c.client(), c.File)
	switch {
	case err != nil || c.matches(file.Text, c.Original):
		return false, err
	case !c.matches(file.Text, c.Written, c.Previous):
		return true, nil
	}
	var after []byte
	if c.Original == "" {
		after, err = c.client().Remove(file.Text, c.Name)
	} else {
		after, err = c.client().Copy(file.Text, []byte(c.Original), c.Name)
	}
	if err := cmp.Or(err, file.Writable()); err != nil || dryRun {
		return false, err
	}
	return false, file.Replace(after)
}
