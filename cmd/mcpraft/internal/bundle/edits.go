package bundle

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// recordFile has the manifest line of each file that setup has installed in Dir.
const recordFile = ".installed"

// stagingTime exceeds the time in which setup writes the files of a bundle.
const stagingTime = 5 * time.Second

// readInstalled returns the installed versions of the files that differ from the bundle, and the names
// of these files and of the missing files.
func (m *machine) readInstalled(files Files) (old Files, changed []string, err error) {
	old, changed = make(Files), []string{}
	for _, name := range files.names() {
		switch content, err := os.ReadFile(m.path(name)); {
		case errors.Is(err, fs.ErrNotExist):
			changed = append(changed, name)
		case err != nil:
			return nil, nil, fault.New(fault.Conflict, "cannot compare the bundle with the installed files: %v", err).WithHint("move %s aside", m.path(name))
		case !bytes.Equal(content, files[name]):
			old[name], changed = content, append(changed, name)
		}
	}
	return old, changed, nil
}

func (m *machine) readRecord() []string {
	text, _ := os.ReadFile(m.path(recordFile)) // without it, no file counts as unedited
	return slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), func(line string) bool { return !strings.HasSuffix(line, "\n") })
}

func isRecordOf(line, name string) bool { return strings.HasSuffix(line, "  "+name+"\n") }

// record adds files to the record. Until the installation is complete, their previous lines remain,
// so that an interruption makes no file look edited.
func (m *machine) record(files Files, complete bool) error {
	lines := m.readRecord()
	for name := range files {
		lines = append(slices.DeleteFunc(lines, func(line string) bool { return complete && isRecordOf(line, name) }), files.manifestLine(name))
	}
	slices.Sort(lines)
	return cli.WritePrivate(m.path(recordFile), []byte(strings.Join(slices.Compact(lines), "")))
}

// checkEdits returns the files of old that are not known to come from a bundle. Unless force is set,
// it fails if one of them is known to have an edit that the staged configuration lacks.
func (m *machine) checkEdits(old Files, staged *config.Loaded, force bool) (Files, error) {
	foreign, record := maps.Clone(old), m.readRecord()
	if packaged, err := os.ReadFile(m.packaged); err == nil && bytes.Equal(packaged, old[Config]) {
		delete(foreign, Config)
		record = nil // it is from before a purge
	}
	if m.replacedWithoutRecord() {
		record = nil
	}
	maps.DeleteFunc(foreign, func(name string, _ []byte) bool { return slices.Contains(record, old.manifestLine(name)) })
	var edited []string
	for _, name := range foreign.names() {
		recorded := slices.ContainsFunc(record, func(line string) bool { return isRecordOf(line, name) })
		if name != Config && recorded {
			edited = append(edited, m.path(name))
		} else if name == Config && (recorded || isReformatted(old[Config])) {
			if difference := m.configDifference(staged); difference != "" {
				edited = append(edited, m.path(name)+" ("+difference+")")
			}
		}
	}
	if len(edited) > 0 && !force {
		return nil, fault.New(fault.Conflict, "cannot install the bundle: it would discard changes made on this machine to %s; nothing was changed", strings.Join(edited, ", ")).
			WithHint("copy the changes to shared.yaml or the secrets directory, and run mcpraft init again; or add --force, which saves a copy of each edited file")
	}
	return foreign, nil
}

// replacedWithoutRecord reports whether release 0.4, which writes no record, has installed a bundle
// since the record was written. Every installation rewrites these files together, even if they are
// unchanged, whereas an administrator edits them one by one.
func (m *machine) replacedWithoutRecord() bool {
	record, err := os.Stat(m.path(recordFile))
	if err != nil {
		return false
	}
	var times []time.Time
	for _, name := range []string{Config, CACert, NodeCert, NodeKey, Keys, Token} {
		info, err := os.Stat(m.path(name))
		if err != nil && (name == Keys || name == Token) {
			continue // the configuration can name other files
		}
		if err != nil || !info.ModTime().After(record.ModTime()) {
			return false
		}
		times = append(times, info.ModTime())
	}
	return slices.MaxFunc(times, time.Time.Compare).Sub(slices.MinFunc(times, time.Time.Compare)) < stagingTime
}

// isReformatted reports whether text started as the output of init, but is not in its format now.
// Release 0.4 wrote no record, so this is the only evidence of an edit to its installations.
func isReformatted(text []byte) bool {
	header, body, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.HasPrefix(header, []byte(cli.GeneratedHeader)) {
		return false
	}
	root, _ := strictyaml.Parse(body)
	if root == nil {
		return true
	}
	generated, _ := cli.ToYAML(root.AppendJSON(nil))
	return !bytes.Equal(generated, body)
}

// configDifference describes how the installed settings differ from staged, or returns "" if they do not.
func (m *machine) configDifference(staged *config.Loaded) string {
	installed, err := m.load(Config)
	if err != nil {
		return "it is invalid"
	}
	var keys []string
	for _, pair := range [][2][]config.Setting{{installed.Settings(), staged.Settings()}, {staged.Settings(), installed.Settings()}} {
		for _, s := range pair[0] {
			if !slices.ContainsFunc(pair[1], func(other config.Setting) bool { return other.Path == s.Path && other.Value == s.Value }) {
				parts := strings.Split(s.Path, ".")
				keys = append(keys, strings.Join(parts[:min(len(parts), 3)], ".")) // an entry such as a command counts as one key
			}
		}
	}
	slices.Sort(keys)
	return cli.Prefixed("the bundle differs in ", strings.Join(slices.Compact(keys), ", "))
}

// saveCopies writes files to a new directory that only root can read, and returns its path.
func (m *machine) saveCopies(files Files) (string, error) {
	dir, err := os.MkdirTemp(m.dir, ".replaced-"+time.Now().UTC().Format(time.DateOnly)+"-")
	for name, content := range files {
		if err == nil {
			err = cli.WritePrivate(filepath.Join(dir, name), content)
		}
	}
	return dir, err
}
