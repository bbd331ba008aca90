package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// auditFromHelp is shared by the help of both restore commands.
const auditFromHelp = `Backups do not contain the audit events of requests. Use --audit-from to import them
from the node's previous data directory. On the other nodes, use "offline
import-audit".`

// A bootstrapTarget is the node and new data directory in which a restored cluster is bootstrapped.
type bootstrapTarget struct {
	into string
	node string
	keys RestoredKeys

	keepRevocations bool
	auditFrom       string      // previous data directory, or ""
	formerAudit     formerAudit // audit log in auditFrom; set by report

	encryption config.AtRest // from the configuration, if one was read
}

func (p *bootstrapTarget) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&p.into, "into", "", "data `DIRECTORY` to create; empty: node.data_dir from the configuration")
	f.StringVar(&p.node, "node", "", "`NAME` of the restored node; empty: node.name from the configuration")
	_ = cmd.MarkFlagDirname("into")
	f.StringVar(&p.auditFrom, "audit-from", "", "copy the audit log from this previous data `DIRECTORY` of the node")
	_ = cmd.MarkFlagDirname("audit-from")
	addKeepRevocations(cmd, &p.keepRevocations)
	p.keys.add(cmd)
}

// complete fills in unset flags from the configuration.
func (p *bootstrapTarget) complete(a *cli.App, from *nodeconf.ConfigFlags) error {
	if p.into == "" || p.node == "" || from.Given() {
		loaded, err := from.Load(a)
		if err != nil {
			return err
		}
		p.keys.Config, p.encryption = &loaded.Config, loaded.Config.Encryption
		if p.into == "" {
			p.into = loaded.Config.Node.DataDir
		}
		if p.node == "" {
			p.node = loaded.Config.Node.Name
		}
	}
	var err error
	if p.keys.kit, err = p.keys.kitFlags.Open(a); err != nil {
		return err
	}
	if p.into, err = filepath.Abs(p.into); err != nil {
		return err
	}
	return record.ValidNode(p.node)
}

func (p *bootstrapTarget) config() raftnode.OfflineConfig { return raftnode.OfflineConfig{Dir: p.into} }

// check returns a Conflict error if the directory is not empty.
func (p *bootstrapTarget) check() error { return raftnode.CanFound(p.config()) }

// report starts the report of a restore and checks that the audit log in --audit-from can be
// imported. The root keys must already be loaded.
func (p *bootstrapTarget) report(h *recovery.History, cluster record.ID) (r RecoveryReport, err error) {
	r = RecoveryReport{Kept: p.keepRevocations, AuditFrom: p.auditFrom, history: h, roots: p.keys.ring}
	if p.auditFrom == "" {
		return r, nil
	}
	if p.formerAudit, err = openFormerAudit(p.auditFrom, p.keys.ring.OpeningKit(p.keys.kit)); err != nil {
		return r, err
	}
	return r, p.formerAudit.belongsTo(cluster)
}

// bootstrap creates the data directory from the state that recover builds. recover receives a file
// system that encrypts if the node is configured to. Leftovers of an interrupted attempt are
// removed first. finish is called with the state directory before anything else modifies it.
func (p *bootstrapTarget) bootstrap(recover func(recovery.Target, vfs.FS) (recovery.Restored, error), finish func(vfs.FS, string) error) (recovery.Restored, error) {
	if err := os.MkdirAll(filepath.Dir(p.into), 0o750); err != nil {
		return recovery.Restored{}, err
	}
	state, disk := p.into+".recovered", raftnode.NewDisk()
	if err := os.RemoveAll(state); err != nil {
		return recovery.Restored{}, err
	}
	fs, founding := vfs.Default, raftnode.Founding{Node: p.node, Disk: disk}
	if settings := p.encryption.Settings(p.keys.ring); settings.Mode == atrest.Encrypt {
		if _, err := settings.Roots.SealObject("trial", nil); err != nil { // fail before the restore, not after
			return recovery.Restored{}, fmt.Errorf("cannot encrypt the new data directory: %w", err)
		}
		keys, err := atrest.New(fs, settings)
		if err != nil {
			return recovery.Restored{}, err
		}
		fs, founding.Keys = keys.FS(), keys
	}
	done, err := recover(recovery.Target{Dir: state, Configuration: raftnode.SoleVoter(p.node, disk)}, fs)
	if err != nil {
		return recovery.Restored{}, err
	}
	if err = finish(fs, done.Dir); err == nil {
		err = p.keys.Settle(fs, done.Dir)
	}
	if err != nil {
		return done, errors.Join(err, os.RemoveAll(done.Dir))
	}
	founding.State = done.Dir
	if _, err = raftnode.Found(p.config(), founding); err != nil {
		return done, err
	}
	if err := p.keys.write(p.into); err != nil || p.auditFrom == "" {
		return done, err
	}
	return done, p.formerAudit.importAfterRecovery(p.into, founding.Keys)
}
