package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A Remedy describes how an administrator changes a record after a recovery. It has one of Edit, Write and Args.
// The zero value means that no command can make the change.
//
// A remedy that sets fields consists of records, from which the CLI derives a document. Args is only for an
// action that no document can express, such as a removal or a login.
type Remedy struct {
	Edit  *Edit
	Write Command // stores a whole record
	Args  []string
	Input []byte // the standard input of Args
}

// An Edit sets the fields in which To differs from From. Both point to records of the same type.
type Edit struct{ From, To any }

// EditOf returns the remedy that changes from into to. It copies the records, but not their slices.
func EditOf[T any](from, to T) Remedy { return Remedy{Edit: &Edit{From: &from, To: &to}} }

// adoptionOf returns the remedy that gives fields of the upstream own their later values. It returns the zero
// Remedy if a value can be a secret, or if the field is not known to be safe to change alone.
func adoptionOf(own, later *record.Upstream, fields []string) Remedy {
	if len(fields) == 0 || later.HasRedactedURL() || slices.ContainsFunc(later.URLs(), hasSecret) {
		return Remedy{}
	}
	to := *own
	for _, field := range fields {
		switch field {
		case "url":
			to.URL = later.URL
		case "fallback_urls":
			to.FallbackURLs = later.FallbackURLs
		case "weights":
			to.Weights = later.Weights
			to.Balance = later.Balance
		case "command":
			to.Command = later.Command
		case "host_header":
			to.HostHeader = later.HostHeader
		case "server_name":
			to.ServerName = later.ServerName
		case "credential":
			to.Credential = later.Credential
		case "client_credential":
			to.ClientCredential = later.ClientCredential
		case "header_credential":
			to.HeaderCredential = later.HeaderCredential
		case "secret_ref":
			to.SecretRef = later.SecretRef
		case "identity_header":
			to.IdentityHeader = later.IdentityHeader
		case "protocol_version":
			to.ProtocolVersion = later.ProtocolVersion
		default:
			return Remedy{}
		}
	}
	return EditOf(*own, to)
}

func hasSecret(url string) bool { return redact.URL(url) != url }

// replacementOf returns the remedy that replaces the record of the command stored with that of restored.
func replacementOf(stored, restored Command) Remedy {
	from, _ := stored.(*PutLimit)
	to, _ := restored.(*PutLimit)
	if from == nil || to == nil {
		return Remedy{Write: restored}
	}
	return EditOf(from.Limit, to.Limit)
}
