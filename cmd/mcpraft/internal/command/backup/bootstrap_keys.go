package backup

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// RestoredKeys are the root keys for the node of a restored cluster. The cluster's key ring is part
// of its state and must be sealed for one of them, or the node never becomes ready.
type RestoredKeys struct {
	former   string // --previous-keys
	fresh    bool   // --new-keys
	kitFlags nodeconf.KitFlags

	Config *config.Config // nil if none was read; the node's keys are then unknown
	kit    *seal.Kit      // nil if none was given

	ring seal.Ring
	text []byte // key file to write to the data directory, or nil
	lost lostKeys
}

// lostKeys lists the secrets that --new-keys makes unusable.
type lostKeys struct {
	Tokens      []string `json:"lost_tokens,omitempty"`
	Credentials []string `json:"lost_credentials,omitempty"`
	URLs        []string `json:"lost_urls,omitempty"` // the aliases of their upstreams
	Homes       []string `json:"lost_home_archives,omitempty"`
}

func (k *RestoredKeys) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&k.former, "previous-keys", "", "copy this key `FILE`, which the node generated (auth.keys in its previous data directory)")
	f.BoolVar(&k.fresh, "new-keys", false, "create new keys if the cluster's key file is lost; this discards API tokens, upstream credentials, keys in URLs and the archives of homes")
	_ = cmd.MarkFlagFilename("previous-keys")
	k.kitFlags.Add(cmd, "`FILE` with the secret half of a recovery kit, to use in place of lost keys")
}

// find loads the root keys and checks that they open the cluster's key ring, so that the restore
// fails early instead of producing a node that never becomes ready. entrusted returns the
// node-generated key file stored in the backup, or nil. If replayed is set, s is only the state on
// which the log is replayed.
func (k *RestoredKeys) find(a *cli.App, s snapshot.State, replayed bool, entrusted func() ([]byte, error)) error {
	needed := s.RootKeys()
	if k.Config == nil && k.former == "" && !k.fresh && k.kit == nil {
		if len(needed) > 0 {
			a.Note("the cluster's key ring is sealed with %s: the node needs the key file that contains it (auth.key_file)", anyOf(needed))
		}
		return nil
	}
	if err := k.read(s.RootKey, entrusted); err != nil {
		return err
	}
	if len(needed) == 0 || k.fresh || slices.ContainsFunc(needed, k.ring.OpeningKit(k.kit).Has) {
		return nil
	}
	if replayed && (k.kit != nil || k.Config != nil && len(k.Config.Keys.Root) > 0) {
		return nil // the log may reseal the ring for other root keys; settle checks
	}
	return k.missing(needed)
}

func anyOf(ids []seal.KeyID) string {
	return "key " + strings.Join(cli.Map(ids, seal.KeyID.String), " or ")
}

// named reports whether the configuration names root keys. Otherwise the node uses a key file in
// its data directory.
func (k *RestoredKeys) named() bool { return k.Config != nil && k.Config.NamesRootKeys() }

// read fills the ring from the first source that has root keys. It prefers the backup's key file if
// the file in the data directory lacks the needed key, because a node that started without its data
// generates a new file.
func (k *RestoredKeys) read(needed seal.KeyID, entrusted func() ([]byte, error)) (err error) {
	if k.named() {
		if k.former != "" {
			return fault.New(fault.Invalid, "cannot use --previous-keys: the configuration already sets root keys (%s)", cmp.Or(k.Config.Auth.KeyFile, "keys.root"))
		}
		roots, err := k.Config.RootKeys()
		k.ring = roots.Ring()
		return err
	}
	dataDir := ""
	if k.Config != nil {
		dataDir = k.Config.Node.DataDir // has the key file when restoring a copy next to it
	}
	if k.former != "" {
		k.text, err = os.ReadFile(k.former)
	} else if k.text, err = os.ReadFile(filepath.Join(dataDir, nodeconf.OwnKeyFile)); errors.Is(err, fs.ErrNotExist) || err == nil && !hasKey(k.text, needed) {
		err = nil
		if entrusted != nil {
			var text []byte
			if text, err = entrusted(); text != nil {
				k.text = text
			}
		}
	}
	if err != nil {
		return err
	}
	if k.text == nil && (k.fresh || k.kit != nil) {
		key, err := seal.NewKey()
		if err != nil {
			return err
		}
		k.text = seal.FormatKeys(key)
	}
	if k.text == nil {
		return nil
	}
	keys, err := seal.ParseKeys(k.text)
	k.ring = seal.NewRing(keys...)
	return err
}

// hasKey reports whether the key file text contains the key. It also returns true for a zero id or
// an unparsable file.
func hasKey(text []byte, id seal.KeyID) bool {
	keys, err := seal.ParseKeys(text)
	_, found := seal.NewRing(keys...).Find(id)
	return id == (seal.KeyID{}) || err != nil || found
}

func (k *RestoredKeys) missing(ids []seal.KeyID) error {
	without := "; if the key is permanently lost, use --new-keys, which discards API tokens, upstream credentials and the archives of homes"
	if len(ids) > 1 && k.kit == nil {
		without = ", or pass the recovery kit with --kit" + without
	}
	switch {
	case !k.named():
		return fault.New(fault.Precondition, "the key file that the node generated is missing: the cluster's key ring requires %s", anyOf(ids)).
			WithHint("use --previous-keys to pass "+nodeconf.OwnKeyFile+" from the previous data directory%s", without)
	case k.Config.Auth.KeyFile != "":
		return fault.New(fault.Precondition, "%s does not contain %s, which the cluster's key ring requires", k.Config.Auth.KeyFile, anyOf(ids)).
			WithHint("copy the cluster's key file to that path%s", without)
	}
	return fault.New(fault.Precondition, "keys.root does not contain %s, which the cluster's key ring requires", anyOf(ids)).
		WithStep(fault.StepConfigure).
		WithHint("add the key to keys.root%s", without)
}

// Settle ensures that the root keys open the key ring in the restored state. If needed, it reseals
// the key ring using the kit, or replaces it under --new-keys.
func (k *RestoredKeys) Settle(disk vfs.FS, dir string) error {
	if k.ring.Empty() && k.Config == nil {
		return nil // the node's keys are unknown; find notified the operator
	}
	return recovery.Amend(disk, dir, recoveryActor, func(v *fsm.View) ([]fsm.Command, error) {
		stored, err := v.KeyRing()
		if fault.Of(err) == fault.NotFound {
			return nil, nil // the leader creates the first key ring
		}
		if err != nil {
			return nil, err
		}
		ids, err := seal.SealedFor(stored.Sealed)
		if err != nil {
			return nil, err
		}
		if k.kit != nil && slices.Contains(ids, k.kit.Public().ID()) {
			ring, err := keyring.Reseal(k.ring.OpeningKit(k.kit), stored)
			return []fsm.Command{&fsm.PutKeyRing{Ring: ring, IfRevision: stored.Revision}}, err
		}
		if !slices.ContainsFunc(ids, k.ring.Has) && !k.fresh {
			return nil, k.missing(ids) // find could not check: this key ring is newer than the backup
		}
		err = keyring.Opens(k.ring, stored)
		if err == nil || !k.fresh || fault.Of(err) != fault.Forbidden {
			return nil, err
		}
		return k.renew(v, stored)
	})
}

// renew returns the commands that create a new key ring and remove the tokens, credentials and
// sealed URLs that depended on the old one.
func (k *RestoredKeys) renew(v *fsm.View, stored record.KeyRing) ([]fsm.Command, error) {
	ring, err := keyring.NewRing(k.ring, v.Meta().LogTime)
	if err != nil {
		return nil, err
	}
	commands := []fsm.Command{&fsm.PutKeyRing{Ring: ring, IfRevision: stored.Revision}}
	for t, err := range v.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		k.lost.Tokens = append(k.lost.Tokens, t.Name)
		commands = append(commands, &fsm.RevokeToken{Name: t.Name})
	}
	for c, err := range v.Credentials(0, "") {
		if err != nil {
			return nil, err
		}
		k.lost.Credentials = append(k.lost.Credentials, c.Name)
		commands = append(commands, &fsm.RemoveCredential{Name: c.Name})
	}
	for u, err := range v.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		if len(u.SealedURLs) > 0 {
			k.lost.URLs = append(k.lost.URLs, u.Alias)
			commands = append(commands, &fsm.SealUpstream{Alias: u.Alias, IfRevision: u.Revision, Redacted: u.URLSecrets()})
		}
	}
	var identities []fsm.ConnectionAt // the leader removes the connections of the credentials
	for c, err := range v.Connections(0, record.IssuerCredential, nil) {
		if err != nil {
			return nil, err
		}
		identities = append(identities, fsm.ConnectionAt{Key: c.Key, Login: c.Login})
	}
	for batch := range slices.Chunk(identities, fsm.MaxConnectionBatch) {
		commands = append(commands, &fsm.RemoveConnections{Connections: batch})
	}
	drops, err := k.dropHomeArchives(v)
	if err != nil {
		return nil, err
	}
	return append(commands, drops...), nil
}

// dropHomeArchives returns the commands that forget the archives of all homes, whose keys the old key ring has sealed.
func (k *RestoredKeys) dropHomeArchives(v *fsm.View) (commands []fsm.Command, err error) {
	var keys []string
	for f, err := range v.AllFiles(0, "", "") {
		if err != nil {
			return nil, err
		}
		if !f.Archive.ID.IsZero() {
			k.lost.Homes = append(k.lost.Homes, describeHome(&f))
			keys = append(keys, fsm.FilesKey(f.ID.Alias, f.ID.Owner()))
		}
	}
	for batch := range slices.Chunk(keys, fsm.MaxBatchItems) {
		commands = append(commands, &fsm.RecoverHomes{Undecryptable: batch})
	}
	return commands, nil
}

// write stores the key file in the data directory, if the node needs one there.
func (k *RestoredKeys) write(dir string) error {
	if k.text == nil {
		return nil
	}
	return cli.WritePrivate(filepath.Join(dir, nodeconf.OwnKeyFile), k.text)
}

// pairs returns display fields for the lost secrets.
func (l lostKeys) pairs() (list [][2]string) {
	if len(l.Tokens) > 0 {
		list = append(list, [2]string{"lost tokens", strings.Join(l.Tokens, ", ") + ": create them again (mcpraft token create), with their former --for, --role and --scope"})
	}
	if len(l.Credentials) > 0 {
		list = append(list, [2]string{"lost credentials", strings.Join(l.Credentials, ", ") + ": add them again (mcpraft credentials add)"})
	}
	if len(l.URLs) > 0 {
		list = append(list, [2]string{"lost URLs", strings.Join(l.URLs, ", ") + ": set them again, with their keys (mcpraft upstreams set NAME --url URL)"})
	}
	if len(l.Homes) > 0 {
		list = append(list, [2]string{"lost archives", abridge(l.Homes) + ": each of these homes is lost unless its node still has it"})
	}
	return list
}
