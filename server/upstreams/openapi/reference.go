package openapi

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxHops limits a chain of references.
const maxHops = 32

// A loader holds the files of one description, and enforces their limits.
type loader struct {
	ctx      context.Context
	read     func(*url.URL) ([]byte, error)
	files    map[string]*file // by URL
	size     int
	hops     int   // references that are being followed
	exceeded error // fails the whole conversion
}

type file struct {
	loader   *loader
	location *url.URL
	root     node
	err      error           // why root is missing
	targets  map[string]node // by reference
}

func newLoader(ctx context.Context) *loader {
	return &loader{ctx: ctx, files: map[string]*file{}, read: func(*url.URL) ([]byte, error) {
		return nil, errors.New("other files are available only if the CLI reads the description from a path or URL")
	}}
}

// err returns the limit that the conversion has exceeded, if any.
func (l *loader) err() error {
	if errors.Is(l.ctx.Err(), context.DeadlineExceeded) {
		return tooLarge("its conversion exceeds the time limit").WithHint(selectFewer)
	}
	if l.exceeded != nil {
		return l.exceeded
	}
	return l.ctx.Err()
}

func tooLarge(format string, args ...any) *fault.Error {
	return fault.New(fault.TooLarge, "the description is too large: "+format, args...).WithHint("split the description, and add each part as an upstream")
}

// selectFewer is the hint for the limits that depend on the selection.
const selectFewer = "select fewer operations, or split the description"

// add parses a file and returns its root.
func (l *loader) add(location *url.URL, data []byte) (node, error) {
	if l.size += len(data); l.size > MaxBytes {
		l.exceeded = tooLarge("it has more than %d MiB", MaxBytes>>20)
		return node{}, l.exceeded
	}
	f := &file{loader: l, location: location, targets: map[string]node{}}
	tree, err := parseTree(data)
	f.root, f.err = node{tree, f}, err
	l.files[location.String()] = f
	return f.root, f.err
}

// open returns the root of a file, which it reads at most once.
func (l *loader) open(location *url.URL) (node, error) {
	if f, ok := l.files[location.String()]; ok {
		return f.root, f.err
	}
	if len(l.files) >= MaxFiles {
		l.exceeded = tooLarge("it has more than %d files", MaxFiles)
	}
	if err := l.err(); err != nil {
		return node{}, err
	}
	data, err := l.read(location)
	if err = withoutLocation(err); err != nil {
		l.files[location.String()] = &file{err: err}
		return node{}, err
	}
	return l.add(location, data)
}

func (n node) reference() string { return n.get("$ref").text() }

// resolve follows references until it reaches a value.
func (n node) resolve() (_ node, err error) {
	for hops := 0; err == nil && n.reference() != ""; hops++ {
		if hops == maxHops {
			return node{}, fmt.Errorf("the reference %q is circular", label(n.reference()))
		}
		n, err = n.follow()
	}
	return n, err
}

// resolved is like resolve, for a part whose defects do not matter.
func (n node) resolved() node {
	target, _ := n.resolve()
	return target
}

// follow returns the target of n's reference.
func (n node) follow() (node, error) {
	reference := n.reference()
	if target, ok := n.file.targets[reference]; ok {
		return target, nil
	}
	l := n.file.loader
	if l.hops == maxHops {
		return node{}, fmt.Errorf("the reference %q is circular", label(reference))
	}
	l.hops++
	target, err := n.file.find(reference)
	l.hops--
	if err != nil {
		return node{}, fmt.Errorf("cannot follow the reference %q: %w", label(reference), err)
	}
	n.file.targets[reference] = target
	return target, nil
}

func (f *file) find(reference string) (node, error) {
	address, fragment, _ := strings.Cut(reference, "#")
	root, err := f.resource(address)
	if err != nil {
		return node{}, err
	}
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	if target := root.at(fragment); target.exists() {
		return target, nil
	}
	return node{}, errors.New("its target does not exist")
}

// resource returns the file or the identified schema at an address.
func (f *file) resource(address string) (node, error) {
	if address == "" || address == f.root.get("$self").text() {
		return f.root, nil
	}
	if schema := f.root.schemaWith("$id", address); schema.exists() {
		return schema, nil
	}
	location, err := f.location.Parse(address)
	if err != nil {
		return node{}, withoutLocation(err)
	}
	return f.loader.open(location)
}

// schemaWith returns the named schema that has an identifier or an anchor.
func (n node) schemaWith(keyword, value string) node {
	for _, schemas := range []node{n.get("components").get("schemas"), n.get("$defs")} {
		for _, schema := range schemas.members() {
			if schema.get(keyword).text() == value {
				return schema
			}
		}
	}
	return node{}
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// at returns the value at a JSON pointer or an anchor.
func (n node) at(fragment string) node {
	if fragment == "" || fragment == "/" {
		return n
	}
	if fragment[0] != '/' {
		return n.schemaWith("$anchor", fragment)
	}
	for token := range strings.SplitSeq(fragment[1:], "/") {
		token = pointerEscapes.Replace(token)
		if !n.has(token) { // a pointer can lead through a reference to another file
			n = n.resolved()
		}
		elements := slices.Collect(n.elements())
		if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(elements) {
			n = elements[i]
		} else {
			n = n.get(token)
		}
	}
	return n
}
