package homearchive

import (
	"context"
	"fmt"
	"io"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

// Keys seals the keys of archives. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// Objects reads and writes the archives of one cluster.
type Objects struct {
	Store   blob.Store
	Cluster record.ID
	Keys    Keys

	Timeline record.Timeline // of the cluster; only Put needs it
}

// prefix begins the names of all archives.
func (o Objects) prefix() string { return "v1/" + o.Cluster.String() + "/homes/" }

// Name returns the name of the object f.Archive.
func (o Objects) Name(f *record.Files) string {
	return fmt.Sprintf("%s%s/%s/%d-%s.home", o.prefix(), f.ID.Alias, f.ID.Owner(), uint64(f.Created), f.Archive.ID)
}

// sealingContext binds an object to its cluster, its home and its name.
func (o Objects) sealingContext(f *record.Files) string { return "mcpraft home " + o.Name(f) }

// Put stores stream as a new archive of f. It sets the ID, the key and the stored size of f.Archive.
func (o Objects) Put(ctx context.Context, f *record.Files, stream io.Reader) error {
	key, err := seal.NewKey()
	if err != nil {
		return err
	}
	f.Archive.ID = newArchiveID(o.Timeline)
	f.Archive.Key, err = o.Keys.Seal(record.PurposeHomeArchive, []byte(f.ArchiveBinding()), seal.FormatKeys(key))
	if err != nil {
		return err
	}
	policy := seal.Policy{Compression: seal.Zstd, Cipher: seal.AESGCM, Ring: seal.NewRing(key)}
	reader, writer := io.Pipe()
	counted := &countingWriter{writer: writer}

	var crew supervise.Crew
	crew.Go(func() { writer.CloseWithError(sealStream(policy, counted, o.sealingContext(f), stream)) })
	err = o.Store.Put(ctx, o.Name(f), reader, blob.Replace) // the name is new
	reader.Close()
	crew.Wait()
	f.Archive.Stored = counted.bytes
	return err
}

func sealStream(policy seal.Policy, out io.Writer, sealingContext string, stream io.Reader) error {
	sealed, err := policy.NewWriter(out, sealingContext)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sealed, stream); err != nil {
		return err
	}
	return sealed.Close()
}

type countingWriter struct {
	writer io.Writer
	bytes  int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.writer.Write(p)
	w.bytes += int64(n)
	return n, err
}

// Open returns the stream of f.Archive. The stream is verified only when it has returned io.EOF.
func (o Objects) Open(ctx context.Context, f *record.Files) (io.ReadCloser, error) {
	text, err := o.Keys.Open(record.PurposeHomeArchive, []byte(f.ArchiveBinding()), f.Archive.Key)
	if err != nil {
		return nil, fault.New(fault.Of(err), "cannot decrypt the key of %s: %v", o.Name(f), err)
	}
	keys, err := seal.ParseKeys(text)
	if err != nil {
		return nil, err
	}
	object, err := o.Store.Get(ctx, o.Name(f), blob.Range{})
	if err != nil {
		return nil, err
	}
	stream, err := seal.NewRing(keys...).NewReader(object, o.sealingContext(f))
	if err != nil {
		object.Close()
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{stream, object}, nil
}
