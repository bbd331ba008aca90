package config

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
)

// exampleHead is the header of the annotated example.
const exampleHead = `# yaml-language-server: $schema=./mcpraft.schema.json
#
# This file lists every configuration key with its default value, so it behaves
# like an empty file. Later sources override earlier ones: these defaults, each
# --config FILE in order, environment variables
# (MCPRAFT_LISTEN__MCP__ADDR sets listen.mcp.addr), and --set KEY=VALUE.
# Run "mcpraft config validate FILE" to check a file, and
# "mcpraft config show --origin" to see where each value came from.
# A running node does not reload this file. It does reload the referenced files
# for certificates, upstream secrets, commands and S3 keys.
`

// profileSample follows the empty tls.profiles in the example.
const profileSample = `    # peer:
    #   cert_file: /etc/mcpraft/node-1.crt
    #   key_file: /etc/mcpraft/node-1.key
    #   ca_file: /etc/mcpraft/ca.crt
`

// issuerSample follows the empty auth.issuers in the example.
const issuerSample = `    # corp:
    #   issuer: https://idp.example.org/realms/corp
    #   audience: [https://mcp.example.org]
    #   jwks_url: https://idp.example.org/realms/corp/certs
`

// secretSample follows the empty upstreams.secrets in the example.
const secretSample = `    # search:
    #   file: /etc/mcpraft/search.token
`

// assertionSample follows the empty upstreams.client_assertions in the example.
const assertionSample = `    # workload:
    #   file: /var/run/secrets/tokens/mcpraft
    #   token_urls: [https://id.example.org/token]
`

// commandSample follows the empty upstreams.commands in the example.
const commandSample = `    # files:
    #   command: /usr/local/bin/mcp-server-filesystem
    #   args: [/srv/files]
    #   memory_limit: 512MiB
    #   sandbox: {level: strict, write: [/srv/files]}
`

// rootKeySample follows the empty keys.root in the example.
const rootKeySample = `    # token:
    #   pkcs11: {module: /usr/lib/softhsm/libsofthsm2.so, token: mcpraft, key: root, pin_file: /etc/mcpraft/pin}
    # kms:
    #   vault: {address: "https://vault.example.org:8200", key: mcpraft, token_file: /etc/mcpraft/vault.token}
    # cloud:
    #   program: {command: [/usr/local/bin/wrap-key], key: alias/mcpraft}
    # spare:
    #   file: /etc/mcpraft/keys
`

// nameSamples holds sample entries for the mappings of names, which are empty by default.
var nameSamples = map[reflect.Type]string{
	reflect.TypeFor[Profile]():         profileSample,
	reflect.TypeFor[Issuer]():          issuerSample,
	reflect.TypeFor[UpstreamSecret]():  secretSample,
	reflect.TypeFor[ClientAssertion](): assertionSample,
	reflect.TypeFor[Command]():         commandSample,
	reflect.TypeFor[AuditSink]():       auditSample,
	reflect.TypeFor[RootKey]():         rootKeySample,
}

// exampleWidth is the column at which the example's comments wrap.
const exampleWidth = 88

// Example returns an annotated configuration with the description and default of every key.
func Example() []byte {
	var b bytes.Buffer
	b.WriteString(exampleHead)
	writeExample(&b, reflect.ValueOf(Default()), 0, make(map[reflect.Type]bool))
	return b.Bytes()
}

// writeExample writes the keys of section v. It describes the keys of each section type only once.
func writeExample(b *bytes.Buffer, v reflect.Value, depth int, explained map[reflect.Type]bool) {
	again := explained[v.Type()]
	explained[v.Type()] = true
	indent := strings.Repeat("  ", depth)
	for _, f := range fieldsOf(v.Type()) {
		if depth == 0 {
			b.WriteByte('\n')
		}
		if !again {
			comment(b, indent, describe(f))
		}
		value := v.Field(f.index)
		switch shapeOf(f.typ) {
		case section:
			fmt.Fprintf(b, "%s%s:\n", indent, f.key)
			writeExample(b, value, depth+1, explained)
		case named:
			fmt.Fprintf(b, "%s%s: {}\n%s", indent, f.key, nameSamples[f.typ.Elem()])
		case text:
			fmt.Fprintf(b, "%s%s: %s\n", indent, f.key, quoteEmpty(write(value)))
		default:
			fmt.Fprintf(b, "%s%s: %s\n", indent, f.key, write(value))
		}
	}
}

// describe returns the help of f, plus its allowed values or bounds.
func describe(f field) string {
	switch {
	case len(f.enum) > 0 && !strings.Contains(f.help, f.enum[0]+":"):
		return f.help + " One of " + strings.Join(f.enum, ", ") + "."
	case f.key != "version" && f.min != f.max && f.key != "bootstrap_expect":
		return f.help + " From " + f.min + " to " + f.max + "."
	default:
		return f.help
	}
}

// comment writes words as wrapped YAML comment lines.
func comment(b *bytes.Buffer, indent, words string) {
	line := indent + "#"
	for word := range strings.FieldsSeq(words) {
		if len(line)+1+len(word) > exampleWidth {
			b.WriteString(line + "\n")
			line = indent + "#"
		}
		line += " " + word
	}
	b.WriteString(line + "\n")
}

func quoteEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}
