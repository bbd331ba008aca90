package nodeconf

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
)

// NewKey generates a key and stores it in file. The file must exist if add is set, and must not
// exist otherwise.
func NewKey(file, cipher string, add bool) (seal.Key, error) {
	c, err := seal.ParseCipher(cipher)
	if err != nil {
		return seal.Key{}, err
	}
	_, err = os.Stat(file)
	switch {
	case err == nil && !add:
		return seal.Key{}, fault.New(fault.Conflict, "%s already exists", file).WithHint("use --add to add a key to the file")
	case errors.Is(err, fs.ErrNotExist) && add:
		return seal.Key{}, fault.New(fault.NotFound, "%s does not exist", file).WithHint("omit --add to create the file")
	}
	key, err := c.NewKey()
	if err != nil {
		return seal.Key{}, err
	}
	earlier, _ := seal.ReadKeyFile(file) // AddToKeyFile reports the error
	key = key.After(earlier)
	return key, seal.AddToKeyFile(file, key)
}

// OwnKeyFile is the key file that a single node on loopback generates in its data directory.
const OwnKeyFile = config.OwnKeyFile

// ensureKeyFile returns the path of a single node's key file, creating the file on the first start.
func ensureKeyFile(c *config.Config, log *slog.Logger) (string, error) {
	file := filepath.Join(c.Node.DataDir, OwnKeyFile)
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return file, nil
	}
	if _, err := os.Stat(filepath.Join(c.Node.DataDir, "node.json")); err == nil {
		return "", fault.New(fault.NotFound, "this node's key file %s is missing", file).
			WithStep(fault.StepConfigure).
			WithHint("restore it from a copy of the data directory, or set auth.key_file to the cluster's key file")
	}
	if err := durable.MkdirAll(durable.OS, c.Node.DataDir, 0o700); err != nil {
		return "", fault.New(fault.Invalid, "cannot create the data directory: %w", err).
			WithStep(fault.StepConfigure).
			WithHint("create it for the user who runs the node, or set node.data_dir to another directory")
	}
	_, err := NewKey(file, seal.AESGCM.String(), false)
	if errors.Is(err, fs.ErrPermission) {
		return "", raftnode.ForeignDirectory(c.Node.DataDir, err)
	}
	if err != nil {
		return "", err
	}
	log.Info("created key file: it is required to decrypt the secrets in this node's state, and additional nodes need it as auth.key_file", "file", file)
	return file, nil
}

// CarryKeys copies a file that opens the key ring from the previous data directory to the new one,
// if it exists. Without it, the keys in the node's state would be lost.
func CarryKeys(name, former, dir string) error {
	text, err := os.ReadFile(filepath.Join(former, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return cli.WritePrivate(filepath.Join(dir, name), text)
}
