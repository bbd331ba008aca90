package openapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
)

// maxOutput limits the tools of one conversion. It exceeds the limit of an upstream, because the
// console converts everything before the user selects.
const maxOutput = 16 * rest.MaxBytes

// maxUncovered limits the error that names the operations to which a constant cannot apply, in bytes.
const maxUncovered = 16 << 10

// Options control a conversion.
type Options struct {
	Selection
	BaseURL  string            // replaces the description's server
	Set      map[string]string // constants, by the name of an argument, a parameter or a field
	Reserved rest.Reserved     // parameters that the gateway supplies
	MaxTools int               // if not 0, the conversion fails as soon as it has more tools

	Slashes    map[string]rest.SlashMode // see [rest.Operation.DecideSlashes]
	Previous   []rest.Operation          // whose names and slashes are retained
	Authorized bool                      // the upstream has a credential
}

// A Result is the outcome of a conversion. Equal input yields an equal Result.
type Result struct {
	Title, Version string
	BaseURL        string // "" if neither the options nor the description have an absolute URL
	Tools          []Tool // sorted by name
	Skipped        []Skipped
	Schemes        []Scheme
	Warnings       []string
	LocalServer    bool     // a description from another host has made BaseURL a local address
	Excluded       []string // for [Selection.Excluded]
	UsedSlashes    []string // the keys of [Options.Slashes] that match an argument
}

// A Tool is a converted operation.
type Tool struct {
	Operation rest.Operation
	Tags      []string
	Tokens    int // estimated size in a model's context
	Inputs    []Input
	Warnings  []string
}

// Skipped describes a selected operation that is not a tool.
type Skipped struct{ Name, Request, Reason string }

// Operations returns the operations of the tools.
func (r *Result) Operations() (list []rest.Operation) {
	for _, tool := range r.Tools {
		list = append(list, tool.Operation)
	}
	return list
}

// Convert converts the selected operations. It fails if none of them can be a tool. It does not apply
// the limits of an upstream; see [rest.Validate].
func (d *Document) Convert(options Options) (*Result, error) {
	d.retainNames(options.Previous)
	info := d.root.get("info").resolved()
	r := &Result{
		Title: label(info.get("title").text()), Version: label(info.get("version").text()),
		BaseURL:  cmp.Or(options.BaseURL, strings.TrimSuffix(absolute(d.root.file.location, d.server), "/")),
		Warnings: d.basePathWarning(options.BaseURL),
	}
	if options.BaseURL == "" {
		d.checkLocalServer(r)
	}
	selected, err := d.selected(&options.Selection, r)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(selected, func(a, b *endpoint) int { return strings.Compare(a.name, b.name) })
	run := &run{
		Options: options, document: d, keys: d.withKeys(options.Reserved), routes: map[*endpoint]*rest.Route{},
		constants: slices.Sorted(maps.Keys(options.Set)), unused: maps.Clone(options.Set),
		writesByGet: slices.ContainsFunc(d.endpoints, func(e *endpoint) bool { return e.method == "GET" && verbOf(e) == writeVerb }),
	}
	converted, err := run.convertAll(selected, r)
	if err != nil {
		return nil, err
	}
	if len(converted) == 0 {
		first := r.Skipped[0]
		return nil, fault.New(fault.Invalid, "no usable operation among the %d selected: %s is skipped: %s", len(selected), first.Request, first.Reason).
			WithHint("select other operations, or correct the description")
	}
	if unused := slices.Sorted(maps.Keys(run.unused)); len(unused) > 0 {
		return nil, fault.New(fault.Invalid, "--set %s matches no argument of the selected operations", unused[0]).WithHint("use the name of a parameter, or of a field of the body")
	}
	r.UsedSlashes, r.Schemes = sortedSet(r.UsedSlashes), d.schemes(converted, r.BaseURL)
	return r, nil
}

// A run is the state of one call of Convert.
type run struct {
	Options
	document *Document
	keys     rest.Reserved     // Reserved and the description's API keys
	unused   map[string]string // the part of Set that has matched nothing

	constants   []string // the keys of Set, sorted
	routes      map[*endpoint]*rest.Route
	writesByGet bool // the name of some GET operation suggests a write
}

// convertAll adds each endpoint to r, and returns the endpoints that have become tools.
func (run *run) convertAll(endpoints []*endpoint, r *Result) (converted []*endpoint, _ error) {
	var uncovered []string
	tokens := 0
	for _, e := range endpoints {
		c := conversion{run: run, endpoint: e, used: map[string]bool{}, usedSlashes: map[string]bool{}}
		tool, err := c.convert()
		if err := run.document.loader.err(); err != nil {
			return nil, err
		}
		if err != nil {
			r.Skipped = append(r.Skipped, Skipped{e.name, label(e.request()), prose(err.Error(), maxDescription)})
			continue
		}
		if c.uncovered != "" {
			uncovered = append(uncovered, c.uncovered)
		}
		maps.DeleteFunc(run.unused, func(name, _ string) bool { return c.used[name] })
		r.UsedSlashes = slices.AppendSeq(r.UsedSlashes, maps.Keys(c.usedSlashes))
		if tokens += tool.Tokens; tokens*tokenBytes > maxOutput {
			return nil, tooLarge("its tools have more than %d MiB", maxOutput>>20).WithHint(selectFewer)
		}
		if run.MaxTools > 0 && len(converted) == run.MaxTools {
			return nil, tooLarge("%d operations are selected, the limit is %d", len(endpoints), run.MaxTools).WithHint(selectFewer)
		}
		r.Tools, converted = append(r.Tools, tool), append(converted, e)
	}
	if uncovered != nil {
		return nil, fault.New(fault.Invalid, "%s", prose(strings.Join(uncovered, "; "), maxUncovered)).
			WithHint("omit those operations with --except; to set only a parameter, use --set path:NAME=VALUE, query:NAME=VALUE or header:NAME=VALUE")
	}
	return converted, nil
}
