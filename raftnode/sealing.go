package raftnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

// Limits on how startup waits for unavailable root keys.
const (
	rootKeyTimeout = 10 * time.Minute
	maxRootRetry   = 15 * time.Second
)

// rewrittenLogDir is the temporary directory in which the log is rewritten when encryption is
// turned on.
const rewrittenLogDir = logDir + ".new"

// place returns the data directory as an atrest.Place.
func (id *identity) place() atrest.Place {
	return atrest.Place{FS: id.fs, Dir: id.dir, Disk: id.get().Disk.String()}
}

// sealedFor returns the IDs of the root keys that can open the directory, or nil if it is not
// sealed.
func (id *identity) sealedFor() ([]seal.KeyID, error) {
	keys, err := id.place().SealedFor()
	if !errors.Is(err, os.ErrNotExist) {
		return keys, err
	}
	if id.get().Format != identitySealed {
		return nil, nil
	}
	return nil, fault.New(fault.Integrity, "data directory %s is encrypted, but its %s is missing", id.dir, atrest.KeysFile).
		WithHint("restore the file, which is required to decrypt the data; or move the directory aside (mcpraft offline move-aside) to let the node rejoin and get its data from its peers")
}

// openKeys loads or creates the data keys if the directory is sealed or is about to be. It updates
// the format in node.json before anything is sealed, so that an older binary rejects the directory.
func (n *Node) openKeys(ctx context.Context) error {
	c := &n.cfg
	sealedFor, err := n.ident.sealedFor()
	switch {
	case err != nil || sealedFor == nil && c.Encryption.Mode != atrest.Encrypt:
		return err
	case c.Encryption.Mode == "":
		return fault.New(fault.Conflict, "data directory %s is encrypted for the root keys %v, but encryption.mode is not set", c.Dir, sealedFor).
			WithStep(fault.StepConfigure).
			WithHint("set encryption.mode: encrypt to keep encryption enabled, or encryption.mode: decrypt to disable it")
	}
	err = n.awaitRoots(ctx, func() (err error) {
		if sealedFor != nil {
			n.keys, err = atrest.Open(n.ident.place(), c.Encryption)
			return err
		}
		_, absent := c.FS.Stat(c.FS.PathJoin(c.Dir, stateDir))
		n.keys, err = atrest.Create(n.ident.place(), c.Encryption, !errors.Is(absent, os.ErrNotExist))
		return err
	})
	if err != nil {
		return err
	}
	return n.ident.setFormat(identitySealed)
}

// awaitRoots retries try while the root keys are unavailable. It does not retry other errors, such
// as a denial.
func (n *Node) awaitRoots(ctx context.Context, try func() error) error {
	deadline := time.Now().Add(rootKeyTimeout)
	defer n.waiting(nil)
	backoff := wait.Backoff{Min: time.Second, Max: maxRootRetry}
	for {
		err := try()
		if fault.Of(err) != fault.Unavailable || time.Now().After(deadline) {
			return err
		}
		pause := backoff.Next()
		n.log.Warn("waiting for a root key", "error", err, "retry_in", pause.String(), "giving_up_in", time.Until(deadline).Round(time.Second).String())
		n.waiting(fault.New(fault.Unavailable, "node %s is waiting for a root key: %v", n.cfg.Node, err).WithHint("%s", fault.As(err).Hint))
		if wait.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

func (n *Node) waiting(why error) {
	if n.cfg.Waiting != nil {
		n.cfg.Waiting(why)
	}
}

// dataFS returns the file system for the state and for incoming snapshots.
func dataFS(disk vfs.FS, keys *atrest.Store) vfs.FS {
	if keys == nil {
		return disk
	}
	return keys.FS()
}

// openLog opens the on-disk log store.
func (n *Node) openLog() (logstore.Base, error) {
	c := &n.cfg
	dir := c.FS.PathJoin(c.Dir, logDir)
	if n.keys == nil {
		return c.OpenLog(dir)
	}
	if err := c.FS.RemoveAll(c.FS.PathJoin(c.Dir, rewrittenLogDir)); err != nil {
		return nil, err
	}
	if n.keys.Sealing() && n.keys.PlainLog() {
		if n.plainLog = n.rewriteLog(dir); fault.Of(n.plainLog) == fault.Integrity {
			return nil, n.plainLog
		}
	}
	base, err := c.OpenLog(dir)
	if err != nil {
		return nil, err
	}
	n.sealedLog = logstore.Seal(base, n.keys, dir)
	return n.sealedLog, nil
}

// rewriteLog replaces the log file with an encrypted copy that has never held plaintext. Encrypting
// in place is not enough, because bbolt leaves old entries in its free pages. On error, the log's
// entries are unchanged.
func (n *Node) rewriteLog(dir string) (err error) {
	fs, began := n.cfg.FS, time.Now()
	beside := fs.PathJoin(n.cfg.Dir, rewrittenLogDir)
	defer func() { err = errors.Join(err, fs.RemoveAll(beside)) }()
	if err := n.copyLog(beside, dir); err != nil {
		return err
	}
	if err := failpoint.Eval("raftnode/rewritten"); err != nil {
		return err
	}
	names, err := fs.List(beside)
	if err != nil {
		return err
	}
	if len(names) != 1 {
		return fmt.Errorf("the new log has %d files, expected one", len(names))
	}
	if err := fs.Rename(fs.PathJoin(beside, names[0]), fs.PathJoin(dir, names[0])); err != nil {
		return err
	}
	if err := durable.SyncDir(fs, dir); err != nil { // the rename must be durable before new entries are written
		return fault.New(fault.Integrity, "cannot sync the new log file: %w", err).WithHint("check the disk, then restart the node")
	}
	if err := failpoint.Eval("raftnode/replaced"); err != nil {
		return err
	}
	n.log.Info("the log was encrypted into a new file", "took", time.Since(began).Round(time.Millisecond).String())
	return n.keys.LogSealed()
}

func (n *Node) copyLog(to, from string) (err error) {
	old, err := n.cfg.OpenLog(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	fresh, err := n.cfg.OpenLog(to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fresh.Close()) }()
	return logstore.Copy(logstore.Seal(fresh, n.keys, to), logstore.Seal(old, n.keys, from))
}

// DataKeys returns the keys that seal this node's files, or nil if the directory was unencrypted at
// startup and remains so.
func (n *Node) DataKeys() *atrest.Store { return n.keys }

// Files returns the file system for other files in the data directory that must be sealed along
// with it. See Reseal.
func (n *Node) Files() vfs.FS { return dataFS(n.cfg.FS, n.keys) }

// SealedParts returns the state and the log as parts to reseal. The node must have DataKeys.
func (n *Node) SealedParts() []atrest.Part {
	return []atrest.Part{
		n.keys.Files(n.cfg.FS.PathJoin(n.cfg.Dir, stateDir)),
		{Measure: n.sealedLog.Measure, Reseal: n.sealedLog.Reseal},
	}
}

// Reseal rewrites the state, the log and the other given parts to match the encryption mode and the
// current data key, at the scrub rate. Once everything is decrypted, it removes the keys. It
// returns immediately if there is nothing to do. It must not be called concurrently or after Close.
func (n *Node) Reseal(ctx context.Context, others ...atrest.Part) error {
	if n.keys == nil || n.keys.Report().Settled {
		return nil
	}
	c := &n.cfg
	if err := n.keys.Settle(ctx, c.ScrubBytesPerSecond, append(n.SealedParts(), others...)...); err != nil {
		return err
	}
	if n.plainLog != nil {
		return fault.New(fault.Unavailable, "the log file may still contain unencrypted entries: it could not be rewritten at startup: %v", n.plainLog).
			WithHint("free up space for a second copy of %s, then restart the node", c.FS.PathJoin(c.Dir, logDir))
	}
	if n.keys.Sealing() {
		return nil
	}
	if err := n.ident.setFormat(identityMajor); err != nil {
		return err
	}
	if err := failpoint.Eval("raftnode/decrypted"); err != nil {
		return err
	}
	return n.keys.Remove()
}
