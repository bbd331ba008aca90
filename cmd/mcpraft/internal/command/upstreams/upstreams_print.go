package upstreams

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// print writes the upstream as documents for apply, and saves nothing. Headers become a credential
// that refers to a file, because documents contain no secrets.
func (s *upstreamSave) print(cmd *cobra.Command, spec adminapi.UpstreamSpec) error {
	switch {
	case len(s.program) > 0 && s.launch == nil:
		return cli.UsageError(cmd, fmt.Errorf("--print cannot be used with a program other than npx or uvx: define it in the nodes' configuration, and pass its name with --command"))
	case s.accounts != nil && spec.Transport == record.TransportStdio:
		return cli.UsageError(cmd, fmt.Errorf("--print cannot be used with the accounts of a stdio server: declare the credential, and pass its name with --credential"))
	case s.keyPair != "":
		return cli.UsageError(cmd, fmt.Errorf("--print cannot be used with --client-cert: declare the credential, and pass its name with --client-credential"))
	}
	var documents []adminapi.Document
	if s.launch != nil {
		var err error
		if documents, err = s.printVariables(&spec); err != nil {
			return err
		}
	}
	if len(s.headers) > 0 {
		name := ownsecret.Headers.Name(s.alias)
		switch {
		case !s.hasOtherCredential(&spec):
			spec.Credential = name
		case s.hasForeignHeaders(&spec):
			return cli.UsageError(cmd, errors.New("--print cannot be used with both --header and --header-credential: declare all headers in that credential"))
		default:
			name = ownsecret.FixedHeaders.Name(s.alias)
			spec.HeaderCredential = name
		}
		credential := adminapi.CredentialDocument{CredentialSpec: headerCredential(s.headers).CredentialSpec, ValueFile: cli.FirstNonEmpty(s.secretFile, name+".secret")}
		documents = append(documents, documentOf(record.KindCredential, name, credential))
		s.app.Note("write the values of these headers, one per line, to %s next to the document: %s", credential.ValueFile, credential.Header)
	}
	if s.accounts != nil {
		spec.Credential = ownsecret.Login.Name(s.alias)
		change, err := s.accounts.change(spec.Transport)
		if err != nil {
			return err
		}
		login, err := ownsecret.LoginCredential(change, s.alias, &spec, adminapi.CredentialSpec{Login: new(adminapi.LoginSpec)})
		if err != nil {
			return err
		}
		credential := adminapi.CredentialDocument{CredentialSpec: login.CredentialSpec}
		if login.Secret != "" {
			credential.ValueFile = spec.Credential + ".secret"
			s.app.Note("write the client secret to %s next to the document", credential.ValueFile)
		}
		documents = append(documents, documentOf(record.KindCredential, spec.Credential, credential))
	}
	spec.HostHeader, spec.ServerCA = cli.FirstNonEmpty(s.host, spec.HostHeader), cli.FirstNonEmpty(s.ca, spec.ServerCA)
	documents = append(documents, documentOf(record.KindUpstream, s.alias, spec))
	text, err := manifest.Format(documents)
	if s.app.Flags.Output == cli.FormatJSON {
		text, err = s.app.Encode(documents)
	}
	if err == nil {
		_, err = s.app.Stdout.Write(text)
	}
	return err
}

func documentOf(kind, name string, spec any) adminapi.Document {
	text, _ := json.Marshal(spec) // wire types always encode
	return adminapi.Document{Kind: kind, Name: name, Spec: text}
}
