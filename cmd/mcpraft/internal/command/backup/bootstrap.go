package backup

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// auditFromHelp is shared by the help of both restore commands.
const auditFromHelp = `Each node keeps the homes of its stdio servers. A home that no node has returns from its
archive once the cluster runs.

Each node also keeps the audit log in the data that "offline move-aside" has moved. If
that data is elsewhere, pass it with --audit-from. Backups do not contain the audit
events of requests.`

// dryRunHelp describes --dry-run for every command that recovers a cluster.
const dryRunHelp = "run every step in a scratch directory inside the data directory, and show the plan"

// A bootstrapTarget is the node and new data directory in which a restored cluster is bootstrapped.
type bootstrapTarget struct {
	into string
	node string
	keys RestoredKeys

	keepRevocations bool
	auditFrom       string          // previous data directory, or ""
	formerAudit     formerAudit     // audit log to import; set by startReport
	report          *RecoveryReport // set by startReport

	encryption config.AtRest // from the configuration, if one was read
}

func (p *bootstrapTarget) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&p.into, "into", "", "data `DIRECTORY` to restore into; empty: node.data_dir from the configuration")
	f.StringVar(&p.node, "node", "", "`NAME` of the restored node; empty: node.name from the configuration")
	_ = cmd.MarkFlagDirname("into")
	f.StringVar(&p.auditFrom, "audit-from", "", "copy the audit log from this previous data `DIRECTORY`; empty: the cluster's latest previous.N in the data directory")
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

// sandboxDir returns the directory in which the restored node looks for homes. A copy beside the node has its own.
func (p *bootstrapTarget) sandboxDir() string {
	var c config.Config
	if p.keys.Config != nil {
		dataDir, _ := filepath.Abs(p.keys.Config.Node.DataDir) // complete has found the working directory
		if dataDir == p.into {
			return p.keys.Config.SandboxDir()
		}
	}
	c.Node.DataDir = p.into
	return c.SandboxDir()
}

// stage locks the directory. It fails if the directory holds data or is not writable.
func (p *bootstrapTarget) stage() (*raftnode.Staging, error) {
	return raftnode.StageRestore(raftnode.OfflineConfig{Dir: p.into})
}

// startReport starts the report of a restore, and selects the audit log to import. The root keys must
// already be loaded. Only a log that --audit-from names can fail the restore.
func (p *bootstrapTarget) startReport(r *RecoveryReport, h *recovery.History, cluster record.ID) (err error) {
	*r = RecoveryReport{Kept: p.keepRevocations, AuditFrom: cmp.Or(p.auditFrom, audit.FormerDir(p.into, cluster)), history: h, roots: p.keys.ring}
	for _, dir := range raftnode.PreviousData(p.into, cluster) {
		r.former = append(r.former, raftnode.OfflineConfig{Dir: dir, Roots: p.keys.ring.OpeningKit(p.keys.kit)})
	}
	r.kit = p.keys.kit
	r.homes = &record.HomeRecovery{NewMachine: len(r.former) == 0 && !homes.HasAny(p.sandboxDir())}
	p.report = r
	if r.AuditFrom == "" {
		return nil
	}
	if p.formerAudit, err = openFormerAudit(r.AuditFrom, p.keys.ring.OpeningKit(p.keys.kit)); err == nil {
		err = p.formerAudit.belongsTo(cluster)
	}
	if p.auditFrom != "" {
		return err
	}
	skip := func(err error) {
		r.AuditFrom, r.AuditError = "", fmt.Sprintf("%v; fix the cause, then run on the stopped node: mcpraft offline import-audit %s --config FILE", err, shell.Quote(r.AuditFrom))
	}
	if p.formerAudit.skip = skip; err != nil {
		p.formerAudit = formerAudit{}
		skip(err)
	}
	return nil
}

// bootstrap fills the data directory with the state that recover builds. recover receives a file
// system that encrypts if the node is configured to. finish is called with the state directory before
// anything else modifies it.
func (p *bootstrapTarget) bootstrap(a *cli.App, s *raftnode.Staging, dryRun bool, recover func(recovery.Target, vfs.FS) (recovery.Restored, error), finish func(vfs.FS, string) error) (done recovery.Restored, err error) {
	fs, founding := vfs.Default, raftnode.Founding{State: s.StateDir(), Node: p.node, Disk: raftnode.NewDisk()}
	if settings := p.encryption.Settings(p.keys.ring); settings.Mode == atrest.Encrypt {
		if _, err := settings.Roots.SealObject("trial", nil); err != nil { // fail before the restore, not after
			return done, fmt.Errorf("cannot encrypt the new data directory: %w", err)
		}
		if founding.Keys, err = atrest.New(fs, settings); err != nil {
			return done, err
		}
		fs = founding.Keys.FS()
	}
	fs = exitIfFull(a, s, fs)
	_, err = install(s, dryRun, founding, p.formerAudit, func(target recovery.Target) (err error) {
		if done, err = recover(target, fs); err != nil {
			return err
		}
		if err := finish(fs, done.Dir); err != nil {
			return err
		}
		if err := p.keys.Settle(fs, done.Dir); err != nil {
			return err
		}
		return p.report.planHomes(fs, done.Dir, p.node, p.sandboxDir())
	}, p.keys.write)
	return done, err
}

// install is the last part of every recovery. It calls restore to build the state, and addKeys to
// write key files to the new directory. A dry run differs only in that it discards the result, so it
// fails wherever the recovery would. It returns the directory with the previous data, if any.
func install(s *raftnode.Staging, dryRun bool, f raftnode.Founding, former formerAudit, restore func(recovery.Target) error, addKeys func(dir string) error) (aside string, err error) {
	if !dryRun {
		err = s.Begin()
	}
	if err == nil {
		err = restore(recovery.Target{Dir: f.State, Configuration: raftnode.SoleVoter(f.Node, f.Disk)})
	}
	if err == nil {
		err = s.Build(f)
	}
	if err == nil {
		err = addKeys(s.NewDir())
	}
	if err != nil && strings.Contains(err.Error(), syscall.ENOSPC.Error()) { // the layers below report it as damage, in text only
		return "", diskFullError(err)
	}
	if err != nil {
		return "", err
	}
	var unimported error // a damaged audit log must not prevent a recovery
	if former.dir != "" {
		_, unimported = former.importInto(s.NewDir(), f.Keys)
	}
	if unimported != nil && former.skip != nil {
		former.skip(unimported)
		unimported = os.RemoveAll(audit.DirIn(s.NewDir())) // a node cannot open a partial copy
	}
	if dryRun {
		if unimported != nil {
			return "", fault.New(fault.Of(unimported), "the cluster can be recovered, but its audit log cannot be imported: %v", unimported).
				WithHint("fix the cause, or recover now and run mcpraft offline import-audit later")
		}
		return "", nil
	}
	done, err := s.Commit()
	if err != nil || unimported == nil {
		return done.PutAside, err
	}
	return done.PutAside, fault.New(fault.Of(unimported), "the cluster was recovered, but its audit log was not imported: %v", unimported).
		WithHint("fix the cause, then run: mcpraft offline import-audit %s --config FILE", shell.Quote(cmp.Or(done.PutAside, former.dir)))
}
