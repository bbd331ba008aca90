package setup

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// scan reads the clients' files, and makes the journal agree with them: afterward, every entry that leads to
// the node has a change. It writes nothing. The journal adds only what the files cannot show, such as the
// original of an entry with a URL.
func (r *run) scan() []workspace.File {
	j, known := r.journal, make(map[string][]string)
	for _, c := range j.Changes {
		known[c.Client] = append(known[c.Client], c.File)
	}
	files := workspace.Scan(workspace.System(r.app), known)
	earlier, present := slices.Clone(j.Changes), make(map[*change]bool)
	var renamed []*change
	for _, f := range files {
		for _, e := range f.Entries {
			c, w := j.find(f.Path, e.Project, e.Name), workspace.WrapperOf(e.Entry)
			switch present[c] = true; {
			case w != nil && (c == nil || c.isMerged() && c.Upstream == w.Server):
				j.forget(c)
				c = &change{Client: f.Client.Name, File: f.Path, Project: e.Project, Name: e.Name}
				renamed = append(renamed, r.adopt(c, f.Text, w, earlier)...)
			case w != nil && !c.isMerged():
				c.follow(f.Text, w)
			case c != nil && !c.Pending && c.isRestored(e.Entry):
				j.release(c)
				j.choose(c.place(), choiceLeave)
			}
		}
	}
	for _, c := range renamed {
		if at := slices.IndexFunc(files, func(f workspace.File) bool { return f.Path == c.File }); !present[c] && files[at].Err == nil {
			j.release(c)
		}
	}
	return files
}

// isRestored reports whether e reaches the server in the same way as the original entry.
func (c *change) isRestored(e clientfile.Entry) bool {
	original, listed, _ := c.client().Get([]byte(c.Original), c.Name)
	return listed && sameConnection(e, original)
}

// follow applies the user's edits of a moved entry to its original, so that the undo retains them.
func (c *change) follow(doc []byte, w *workspace.Wrapper) {
	c.Pending, c.Sandbox = false, c.Sandbox || w.Sandbox
	sameKind := w.ConfigHome != "" && (w.Command != nil) == (c.Runs == runsInClient) && (w.Command != nil || w.Server == c.Upstream)
	if sameKind && !c.matches(doc, c.Written, c.Previous) {
		c.derive(doc, w, c)
	}
}

// derive sets the documents of c from its entry in doc. source is a change whose original has the server's
// definition, or nil. derive reports whether it could tell the original entry.
func (c *change) derive(doc []byte, w *workspace.Wrapper, source *change) bool {
	client := c.client()
	written, err := client.Copy(nil, doc, c.Name)
	var original []byte
	switch {
	case err != nil:
	case w.Command != nil:
		original, err = client.RedirectCommand(written, written, c.Name, w.Command)
	case source != nil && source.Original != "":
		original, err = client.Reconnect(written, c.Name, source.client(), []byte(source.Original), source.Name)
	}
	if err != nil {
		return false
	}
	c.Written, c.Previous, c.Original = string(written), "", string(original)
	return original != nil || source != nil && !source.lost
}

// adopt adds c for an entry that the journal lacks, because the user has copied or renamed it, or because the
// journal was lost. It returns the earlier changes of which it can be the new name.
func (r *run) adopt(c *change, doc []byte, w *workspace.Wrapper, earlier []*change) (sources []*change) {
	sources = slices.DeleteFunc(slices.Clone(earlier), func(other *change) bool {
		return other.Upstream != w.Server || w.Server == "" && other.Client != c.Client
	})
	slices.SortStableFunc(sources, func(a, b *change) int { // another client's original has other keys and variables
		return cmp.Or(mcpconn.CompareBool(a.File != c.File, b.File != c.File), mcpconn.CompareBool(a.Project != c.Project, b.Project != c.Project))
	})
	c.Upstream, c.Runs, c.Sandbox = w.Server, runsInNode, w.Sandbox
	var source *change
	if len(sources) > 0 {
		source, c.Values = sources[0], sources[0].Values
	}
	switch {
	case w.Command != nil:
		c.Runs = runsInClient
	case source != nil:
		c.Runs = source.Runs
	default:
		source = r.sharedProgram(c)
	}
	c.lost = !c.derive(doc, w, source)
	c.Adopted = c.Original != "" && !slices.ContainsFunc(sources, func(other *change) bool { return other.Name == c.Name && !other.Adopted })
	if c.Written != "" { // otherwise the entry cannot be edited
		r.journal.Changes = append(r.journal.Changes, c)
	}
	return slices.DeleteFunc(sources, func(other *change) bool { return other.Client != c.Client || other.isMerged() || c.lost })
}

// sharedProgram returns a change whose original is the program that the node runs for c, or nil if an entry
// cannot express that program.
func (r *run) sharedProgram(c *change) *change {
	commands, _ := config.ReadCommands(r.node.path("commands.yaml")) // on error, no command is found
	p, found := commands[c.Upstream]
	if !found || cmp.Or(p.Dir, r.node.home) != r.node.home || len(p.EnvFiles)+len(p.PassEnv) > 0 {
		return nil
	}
	e := clientfile.Entry{Command: p.Command, Args: p.Args, Env: make(map[string]string)}
	for _, variable := range p.Env {
		name, value, _ := strings.Cut(variable, "=")
		e.Env[name] = value
	}
	original, err := c.client().Put(nil, c.Name, e)
	if err != nil {
		return nil
	}
	return &change{Client: c.Client, Project: c.Project, Name: c.Name, Original: string(original)}
}
