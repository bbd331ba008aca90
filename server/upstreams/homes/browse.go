package homes

import (
	"context"
	"hash/crc32"
	"io"
	"os"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// Limits on browsing a home.
const (
	ChunkSize = 1 << 20 // bytes of a file in one response

	pageSize      = 200       // entries in one Listing
	maxEntries    = 1_000_000 // in a directory that can be listed
	maxPath       = 4096      // bytes
	checksumSize  = 64 << 20  // bytes that one request verifies
	maxBrowsing   = 16        // requests that a node serves at once; others wait
	browseTimeout = 20 * time.Second
)

var (
	opList = peer.Op[listRequest, Listing](peerop.HomeList)
	opRead = peer.Op[readRequest, filePart](peerop.HomeRead)
)

// A HomePath names a file or a directory in a user's home. The caller must have authorized that user.
type HomePath struct {
	ID   record.FilesID `cbor:"1,keyasint"`
	Path []byte         `cbor:"2,keyasint,omitempty"` // names that are separated by slashes; empty for the home
}

type listRequest struct {
	HomePath HomePath `cbor:"1,keyasint"`
	After    []byte   `cbor:"2,keyasint,omitempty"`
}

// A Listing is one page of a directory, sorted by name.
type Listing struct {
	Entries []Entry `cbor:"1,keyasint,omitempty"`
	Next    []byte  `cbor:"2,keyasint,omitempty"` // the name after which the next page starts; empty on the last page
}

// An Entry describes one name in a directory.
type Entry struct {
	Name     []byte    `cbor:"1,keyasint"`
	Kind     EntryKind `cbor:"2,keyasint,omitempty"`
	Size     int64     `cbor:"3,keyasint,omitempty"` // only for KindFile
	Modified int64     `cbor:"4,keyasint,omitempty"` // in Unix seconds; only for KindFile and KindDirectory
}

// An EntryKind is the type of an Entry.
type EntryKind uint8

// The kinds of entries. Only a KindFile can be downloaded.
const (
	KindSpecial   EntryKind = iota // a pipe, a socket or a device
	KindFile                       // a regular file with one name
	KindDirectory                  // can be listed
	KindLink                       // a symbolic link, or a file that has another name, possibly outside the home
)

type readRequest struct {
	HomePath HomePath `cbor:"1,keyasint"`
	Offset   int64    `cbor:"2,keyasint,omitempty"`
	Version  string   `cbor:"3,keyasint,omitempty"` // "" in the first request

	// Verify requests the checksum of the next checksumSize bytes instead of data. It continues Checksum.
	Verify   bool   `cbor:"4,keyasint,omitempty"`
	Checksum uint32 `cbor:"5,keyasint,omitempty"`
}

type filePart struct {
	Data     []byte `cbor:"1,keyasint,omitempty"`
	Size     int64  `cbor:"2,keyasint,omitempty"` // of the file
	Version  string `cbor:"3,keyasint,omitempty"`
	Checksum uint32 `cbor:"4,keyasint,omitempty"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Browser reads users' homes on the nodes that have them. It is safe for concurrent use.
type Browser struct {
	store *Store
	slots chan struct{} // one element for each request that this node serves
}

// NewBrowser returns the Browser of s, and registers its peer calls.
func NewBrowser(s *Store) *Browser {
	b := &Browser{store: s, slots: make(chan struct{}, maxBrowsing)}
	s.node.Handle(opList.ServedBy(b.serveList))
	s.node.Handle(opRead.ServedBy(b.serveRead))
	return b
}

// List returns the entries of a directory that follow the name after.
func (b *Browser) List(ctx context.Context, at HomePath, after string) (Listing, error) {
	node, err := b.nodeOf(at.ID)
	if err != nil {
		return Listing{}, err
	}
	return ask(ctx, b.store, node, opList, b.serveList, listRequest{HomePath: at, After: []byte(after)})
}

// A Download reads one version of a file.
type Download struct {
	Size int64

	browser  *Browser
	node     string
	next     readRequest
	first    []byte // the data that Open has received, until Next returns it
	checksum uint32 // of the data before next.Offset
}

// Open starts the download of a file. A Download holds no resources on the node with the home.
func (b *Browser) Open(ctx context.Context, at HomePath) (*Download, error) {
	node, err := b.nodeOf(at.ID)
	if err != nil {
		return nil, err
	}
	d := &Download{browser: b, node: node, next: readRequest{HomePath: at}}
	d.first, err = d.fetch(ctx)
	if err != nil {
		return nil, err
	}
	return d, nil
}

// Next returns the next chunk of the file, or io.EOF. It returns the last chunk only if all chunks belong to the
// same version of the file.
func (d *Download) Next(ctx context.Context) ([]byte, error) {
	if len(d.first) > 0 {
		data := d.first
		d.first = nil
		return data, nil
	}
	if d.next.Offset == d.Size {
		return nil, io.EOF
	}
	return d.fetch(ctx)
}

func (d *Download) fetch(ctx context.Context) ([]byte, error) {
	c, err := ask(ctx, d.browser.store, d.node, opRead, d.browser.serveRead, d.next)
	if err != nil {
		return nil, err
	}
	d.Size = c.Size
	d.next.Version = c.Version
	d.next.Offset += int64(len(c.Data))
	d.checksum = crc32.Update(d.checksum, castagnoli, c.Data)
	if d.next.Offset < d.Size {
		return c.Data, nil
	}
	if err := d.verify(ctx); err != nil {
		return nil, err
	}
	return c.Data, nil
}

// verify has the node read the file again. A file's times are coarse, and miss writes to a memory mapping.
func (d *Download) verify(ctx context.Context) error {
	q := d.next
	q.Verify = true
	for q.Offset = 0; q.Offset < d.Size; q.Offset += checksumSize {
		c, err := ask(ctx, d.browser.store, d.node, opRead, d.browser.serveRead, q)
		if err != nil {
			return err
		}
		q.Checksum = c.Checksum
	}
	if q.Checksum != d.checksum {
		return errFileChanged
	}
	return nil
}

func (b *Browser) nodeOf(id record.FilesID) (string, error) {
	home, err := b.store.Binding(id)
	if err != nil {
		return "", err
	}
	if !Browsable(&home) {
		return "", errNoFiles(id)
	}
	return home.Node, nil
}

// Browsable reports whether f binds the home of one user.
func Browsable(f *record.Files) bool { return f.Node != "" && f.Home && !f.ID.Shared() }

func errNoFiles(id record.FilesID) error {
	return fault.New(fault.NotFound, "you have no files at %s", id.Alias).
		WithHint("files appear here after the server has saved them for you")
}

// ask runs op on node. serve is this node's handler of op.
func ask[Q, A any](ctx context.Context, s *Store, node string, op peer.Op[Q, A], serve func(context.Context, peer.From, Q) (A, error), q Q) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, browseTimeout)
	defer cancel()
	if node == s.c.Self {
		return serve(ctx, peer.From{}, q)
	}
	response, err := op.Call(ctx, s.node, node, q)
	switch fault.Of(err) {
	case fault.Unsupported:
		err = fault.New(fault.Unavailable, "cannot read your files: they are on node %s, which runs an earlier release", node).
			WithHint("try again after an administrator has upgraded that node")
	case fault.Unreachable, fault.OutcomeUnknown, fault.Timeout:
		err = fault.New(fault.Unavailable, "cannot read your files: they are on node %s, which does not respond", node).
			WithHint("try again when that node is back; an administrator can run: mcpraft status")
	}
	return response, err
}

func (b *Browser) serveList(ctx context.Context, _ peer.From, q listRequest) (page Listing, err error) {
	err = b.inHome(ctx, q.HomePath, raftnode.Linearizable, func(root *os.Root, path string) (err error) {
		page, err = listDirectory(ctx, root, path, string(q.After))
		return err
	})
	return page, err
}

func (b *Browser) serveRead(ctx context.Context, _ peer.From, q readRequest) (c filePart, err error) {
	mode := raftnode.Any
	if q.Version == "" || q.Verify { // a download starts and ends on a node that certainly has the binding
		mode = raftnode.Linearizable
	}
	err = b.inHome(ctx, q.HomePath, mode, func(root *os.Root, path string) (err error) {
		c, err = readPart(root, path, &q)
		return err
	})
	return c, err
}

// inHome calls read with the home and the path of at, if this node can serve that home.
func (b *Browser) inHome(ctx context.Context, at HomePath, mode raftnode.ReadMode, read func(root *os.Root, path string) error) error {
	path, err := localPath(at.Path)
	if err != nil {
		return err
	}
	select {
	case b.slots <- struct{}{}:
		defer func() { <-b.slots }()
	case <-ctx.Done():
		return fault.New(fault.Overloaded, "cannot read your files: node %s is busy with other downloads", b.store.c.Self).
			WithHint("try again in a minute")
	}
	if err := b.store.checkBrowsing(ctx, at.ID, mode); err != nil {
		return err
	}
	root, err := os.OpenRoot(b.store.path(at.ID))
	if err != nil {
		return b.store.errUnreadableHome(at.ID)
	}
	defer root.Close()
	return read(root, path)
}

// checkBrowsing returns an error unless this node has the home id in use, and its upstream offers downloads.
func (s *Store) checkBrowsing(ctx context.Context, id record.FilesID, mode raftnode.ReadMode) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return err
	}
	defer view.Close()
	home, err := view.Files(0, id.Alias, id.Owner())
	if err != nil {
		return err
	}
	if !Browsable(&home) {
		return errNoFiles(id)
	}
	m, err := readMarker(s.path(id))
	if err != nil || s.c.Dir == "" {
		return s.errUnreadableHome(id)
	}
	inherited, err := (&Home{id: id}).isInherited(view, &m)
	if err != nil {
		return err
	}
	if inherited {
		return errNoFiles(id)
	}

	u, err := view.Upstream(0, id.Alias)
	if err != nil {
		return err
	}
	if u.Downloads != record.DownloadsOn {
		if risk := s.keyRisk(ctx, view, &u, &home); risk != "" {
			return ErrDownloadsOff(u.Alias, risk)
		}
	}

	_, left := home.FormerOn(s.c.Self)
	inTransit := !home.Recovered.IsZero() || home.Transfer != record.HomeTransfer{}
	if left || inTransit || home.Node != s.c.Self {
		return fault.New(fault.Unavailable, "cannot read your files: they are being moved or restored").
			WithHint("try again in a minute; an administrator can run: mcpraft upstreams files %s", id.Alias)
	}
	return nil
}

// ErrDownloadsOff returns the error for an upstream whose downloads an administrator has to turn on.
func ErrDownloadsOff(alias, reason string) error {
	return fault.New(fault.Forbidden, "downloads are off for %s, because %s", alias, reason).
		WithHint("an administrator can turn them on with: mcpraft upstreams set %s --downloads on", alias)
}

func (s *Store) errUnreadableHome(id record.FilesID) error {
	return fault.New(fault.Unavailable, "cannot read your files: they are missing or unreadable on node %s", s.c.Self).
		WithHint("an administrator can run: mcpraft upstreams files %s", id.Alias)
}
