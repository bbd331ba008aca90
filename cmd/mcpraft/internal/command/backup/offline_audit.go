package backup

import (
	"cmp"
	"errors"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A formerAudit is the audit log in a node's previous data directory.
type formerAudit struct {
	dir  string        // the data directory
	keys *atrest.Store // its data keys; nil if it is not encrypted
	skip func(error)   // if not nil, a recovery reports a failed import here, and succeeds without the log
}

// An ImportedAudit is the result of offline import-audit.
type ImportedAudit struct {
	From    string   `json:"from"`
	DataDir string   `json:"data_dir"`
	Copied  []string `json:"copied"`  // chains
	Present []string `json:"present"` // chains that the data directory already had
}

// openFormerAudit checks that roots open the audit log in the data directory dir.
func openFormerAudit(dir string, roots seal.Ring) (formerAudit, error) {
	if err := raftnode.CheckLinks(dir); err != nil {
		return formerAudit{}, err
	}
	keys, err := raftnode.ReadDataKeys(dir, roots)
	if err != nil {
		return formerAudit{}, fault.New(fault.Of(err), "cannot import the audit log: %v", err).
			WithHint("specify the whole previous data directory; if it is encrypted, pass one of its root keys with --config, or the recovery kit with --kit")
	}
	return formerAudit{dir: dir, keys: keys}, nil
}

// belongsTo returns an error if the audit log belongs to another cluster. A zero ID matches any
// cluster.
func (f formerAudit) belongsTo(cluster record.ID) error {
	found, _ := auditstore.Find(audit.DirIn(f.dir)) // importInto reports read errors
	if len(found) > 0 && !cluster.IsZero() && !found[0].Chain.Cluster.IsZero() && found[0].Chain.Cluster != cluster {
		return fault.New(fault.Conflict, "cannot import the audit log: %s belongs to cluster %v, not %v", f.dir, found[0].Chain.Cluster, cluster).
			WithHint("specify a previous data directory of this cluster")
	}
	return nil
}

// importInto copies the audit log into the data directory dir, encrypted with the data keys to. If
// to is nil, the copy is unencrypted.
func (f formerAudit) importInto(dir string, to *atrest.Store, others ...*atrest.Store) (done ImportedAudit, err error) {
	done = ImportedAudit{From: f.dir, DataDir: dir}
	keys := atrest.Transfer{To: to, From: append(others, f.keys)}
	done.Copied, done.Present, err = audit.Import(auditstore.Disk{Keys: keys}, f.dir, dir)
	return done, err
}

func newImportAuditCommand(a *cli.App) *cobra.Command {
	var flags offlineFlags
	var kit nodeconf.KitFlags
	cmd := &cobra.Command{
		Use:   "import-audit FORMER_DIR",
		Short: "Import the audit log from a previous data directory",
		Long: `Copy the audit log from a previous data directory into the new one. A node imports
the log in its latest previous.N directory by itself. Run this on a stopped node if the
log is elsewhere, such as on an old disk, or if that import has failed. The new data
directory does not need to exist yet.

The command decrypts the audit log with the data keys of FORMER_DIR, and encrypts it for
the new directory if encryption is configured. It does not change FORMER_DIR. It also
converts an audit directory that was copied by hand and that the node cannot open. If it
is interrupted, run it again.`,
		Example: `  mcpraft offline import-audit /var/lib/mcpraft/previous.1 --config /etc/mcpraft/mcpraft.yaml`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			done, err := importAudit(a, args[0], &flags, &kit)
			if err != nil {
				return err
			}
			return a.Show(done, func(p *cli.Page) {
				p.Fields(
					[2]string{"from", done.From},
					[2]string{"data", done.DataDir},
					[2]string{"chains copied", cmp.Or(strings.Join(done.Copied, ", "), "none")},
					[2]string{"already present", cmp.Or(strings.Join(done.Present, ", "), "none")},
				)
			})
		},
	}
	flags.add(cmd)
	kit.Add(cmd, "`FILE` with the secret half of a recovery kit, if the root keys of FORMER_DIR are lost")
	return cmd
}

func importAudit(a *cli.App, from string, flags *offlineFlags, kitFlags *nodeconf.KitFlags) (_ ImportedAudit, err error) {
	loaded, err := flags.Load(a)
	if err != nil {
		return ImportedAudit{}, err
	}
	roots, err := loaded.Config.RootKeys()
	if err != nil {
		return ImportedAudit{}, err
	}
	kit, err := kitFlags.Open(a)
	if err != nil {
		return ImportedAudit{}, err
	}
	former, err := openFormerAudit(from, roots.Ring().OpeningKit(kit))
	if err != nil {
		return ImportedAudit{}, err
	}
	dir := cmp.Or(flags.dataDir, loaded.Config.Node.DataDir)
	var own *atrest.Store
	o, err := raftnode.OpenOffline(raftnode.OfflineConfig{Dir: dir, Roots: roots.Ring()})
	switch {
	case err == nil:
		defer func() { err = errors.Join(err, o.Close()) }()
		own, err = o.DataKeys(), former.belongsTo(o.Identity().ClusterID)
	case fault.Of(err) == fault.NotFound: // no node has started there
		var lock io.Closer
		if lock, err = raftnode.LockDirectory(raftnode.OfflineConfig{Dir: dir}); err == nil {
			defer func() { err = errors.Join(err, lock.Close()) }()
		}
	}
	if err != nil {
		return ImportedAudit{}, err
	}
	if own != nil {
		return former.importInto(dir, own)
	}
	settings := loaded.Config.Encryption.Settings(roots.Ring())
	pending, err := atrest.ForImport(vfs.Default, dir, settings)
	if err != nil {
		return ImportedAudit{}, err
	}
	if settings.Mode == atrest.Encrypt {
		return former.importInto(dir, pending)
	}
	return former.importInto(dir, nil, pending)
}
