package keys

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func newKeysCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Manage the keys that protect cluster data",
		Long: `Manage the keys that protect cluster data.

You provide the root keys: a key file (auth.key_file), or files, hardware tokens and KMSs
(keys.root). Root keys seal the cluster's key ring, which signs session IDs and seals
secrets, and the data keys, which encrypt each node's disk (encryption.mode). The cluster
creates and rotates the key ring and data keys, and never exposes them. If the root keys
are lost, a recovery kit can decrypt everything.`,
		Example: `  mcpraft keys generate /etc/mcpraft/keys
  mcpraft keys show
  mcpraft keys rotate`,
	}
	cmd.AddCommand(newKeysGenerateCommand(a), newKeysShowCommand(a), newKeysRotateCommand(a), newKeysTestCommand(a), newKeysUsesCommand(a),
		newKeysKitCommand(a), newKeysRecoverCommand(a))
	return cmd
}

func newKeysGenerateCommand(a *cli.App) *cobra.Command {
	cipher, add := seal.AESGCM.String(), false
	cmd := &cobra.Command{
		Use:   "generate FILE",
		Short: "Generate a key file",
		Long: `Generate a key file with one new key, readable only by its owner. Anyone with the key
can read the data it protects, and the data is unreadable without it. Store a copy
elsewhere.

With --add, the key is added to an existing file and is used for new data. The old
keys still decrypt the data that they sealed. Copy the new file to every node before
you restart any node.`,
		Example: `  mcpraft keys generate /etc/mcpraft/keys
  mcpraft keys generate /etc/mcpraft/keys --add`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			key, err := nodeconf.NewKey(args[0], cipher, add)
			if err != nil {
				return err
			}
			made := struct {
				File    string `json:"file"`
				Key     string `json:"key"`
				Cipher  string `json:"cipher"`
				Created string `json:"created"`
			}{args[0], key.ID().String(), key.Cipher().String(), key.Created().Format(time.RFC3339)}
			return a.Show(made, func(p *cli.Page) {
				p.Fields([2]string{"file", made.File}, [2]string{"key", made.Key}, [2]string{"cipher", made.Cipher})
			})
		},
	}
	cmd.Flags().StringVar(&cipher, "cipher", cipher, "cipher of the key: aes_gcm or chacha20_poly1305")
	cmd.Flags().BoolVar(&add, "add", false, "add the key to an existing file")
	_ = cmd.RegisterFlagCompletionFunc("cipher", cobra.FixedCompletions(
		[]string{seal.AESGCM.String(), seal.ChaCha20Poly1305.String()}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}
