package upstreams

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// upstreamOf returns the upstream for a server, and the headers to seal in its credential.
func upstreamOf(alias string, s clientfile.Named) (spec adminapi.UpstreamSpec, headers []header) {
	spec = adminapi.UpstreamSpec{Transport: record.TransportOf(s.URL), URL: s.URL}
	switch {
	case s.URL == "":
		spec = adminapi.UpstreamSpec{Transport: record.TransportStdio, Command: alias}
	case spec.Transport == record.TransportHTTP && strings.EqualFold(s.Transport, record.TransportSSE):
		spec.Transport = record.TransportSSE
	}
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		headers = append(headers, header{name, savedfile.Trim(s.Headers[name])})
	}
	headers, spec.HostHeader = cutHost(headers)
	return spec, headers
}

// isCommandLine reports whether the command of s is shell syntax instead of a program.
func isCommandLine(from workspace.Workspace, s clientfile.Named) bool {
	from.Folder, _ = from.Path(s.Dir) // on error, the file is not found
	path, _ := from.Path(s.Command)
	_, missing := os.Stat(path)
	return s.URL == "" && missing != nil && (isAssignment(s.Command) || strings.Contains(s.Command, " "))
}

// check returns the error with which adding a server would fail, and changes nothing. A real run
// omits the checks that need the cluster, because its requests make them.
func (r *importRun) check(ctx context.Context, from workspace.Workspace, s clientfile.Named, i *imported) error {
	if s.URL == "" {
		command, err := commandOf(from, s)
		if err == nil {
			_, err = config.AddCommand(r.file, i.Alias, command, func(string, []byte) error { return nil })
		}
		if err != nil {
			return err
		}
	}
	_, headers := upstreamOf(i.Alias, s)
	for _, h := range headers {
		if _, err := savedfile.ValueOf(h.value); err != nil {
			return fault.New(fault.Invalid, "its header %s is invalid: %v", h.name, err)
		}
	}
	if len(headers) == 1 && headers[0].value == "" {
		return fault.New(fault.Invalid, "its header %s has no value", headers[0].name)
	}
	documents, steps := documentsOf(i.Alias, s), hidingSteps(i.Alias, s.Tools)
	if err := admin.CheckDocuments(documents); err != nil || !r.dryRun {
		return withoutDocument(err)
	}
	if len(steps) > 0 {
		if err := r.checkHiding(ctx, steps); err != nil {
			return err
		}
	}
	plan, _, err := r.c.Apply(ctx, &adminapi.ApplyRequest{Documents: documents, Owner: "upstreams-import", DryRun: true})
	for _, warning := range plan.Warnings {
		i.note(warning)
	}
	return withoutDocument(err)
}

// withoutDocument removes the name of a document from an error, because the user wrote none.
func withoutDocument(err error) error {
	if err == nil {
		return nil
	}
	return fault.As(err).WithoutLocation()
}

// checkHiding predicts whether the caller can add rules that hide tools. A plan cannot, because its
// document would replace all rules.
func (r *importRun) checkHiding(ctx context.Context, steps []adminapi.HideToolsSpec) error {
	var hidden adminapi.HiddenToolsDocument
	for _, step := range steps {
		for _, pattern := range step.Tools {
			hidden.Rules = append(hidden.Rules, adminapi.HidingRule{Of: pattern, Show: step.Show})
		}
	}
	err := admin.CheckDocuments([]adminapi.Document{newDocument(record.KindHiddenTools, "", hidden, "")})
	access, _, unknown := r.c.Explain(ctx, &adminapi.ExplainRequest{Permission: adminapi.OpHideTools.String()})
	if err == nil && unknown == nil && !access.Allowed {
		err = fault.New(fault.Forbidden, "permission denied: %s", adminapi.OpHideTools)
	}
	if err != nil {
		return fault.New(fault.Invalid, "cannot hide the tools that the file disables: %s", fault.As(withoutDocument(err)).Message)
	}
	return nil
}

var visibleASCII = regexp.MustCompile(`[!-~]`)

// documentsOf declares what the import creates for a server. It masks header values without changing
// their validity, because the user has not agreed to send them.
func documentsOf(alias string, s clientfile.Named) (documents []adminapi.Document) {
	spec, headers := upstreamOf(alias, s)
	if len(headers) > 0 {
		spec.Credential = ownsecret.Headers.Name(alias)
		c := headerCredential(headers)
		documents = append(documents, newDocument(record.KindCredential, spec.Credential, c.CredentialSpec, visibleASCII.ReplaceAllString(c.Secret, "x")))
	}
	spec.Disabled = s.URL == "" // the nodes do not have the command yet
	return append(documents, newDocument(record.KindUpstream, alias, spec, ""))
}

func newDocument(kind, name string, spec any, secret string) adminapi.Document {
	text, _ := json.Marshal(spec) // specs always encode
	return adminapi.Document{Kind: kind, Name: name, Spec: text, Secret: secret}
}
