package blob

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Step is the result of testing one operation that a destination must support.
type Step struct {
	Name       string // "put", "get", "range", "list", "multipart", "conditional put", "delete"
	Permission string // required S3 permission; "read" or "write" for a Folder
	Err        error  // nil on success
}

const (
	// probeBytes exceeds the part size, to force a multipart upload.
	probeBytes = partBytes + partBytes/2
	// probeTimeout limits each step. A slower destination is unusable.
	probeTimeout = 2 * time.Minute
)

// Probe tests every operation that backups and archives use. It stores objects under probe/, reads
// them and deletes them.
//
// Probe continues after a failed step so that one run finds all missing permissions. It stops early
// if the destination is unreachable or does not recognize the credentials or the bucket. For a
// Folder, which has no per-operation permissions, it stops at the first failure.
//
// Probe returns the steps that it ran and the error of the first failed step. The error's hint
// lists all missing permissions.
func Probe(ctx context.Context, s Store) ([]Step, error) {
	p := prober{s: s, small: "probe/" + rand.Text(), large: "probe/" + rand.Text(), data: make([]byte, probeBytes)}
	rand.Read(p.data)
	var steps []Step
	for _, step := range []struct {
		name, permission string
		try              func() error
	}{
		{"put", "s3:PutObject", p.put},
		{"get", "s3:GetObject", p.get},
		{"range", "s3:GetObject", p.getRange},
		{"list", "s3:ListBucket", p.list},
		{"multipart", "s3:PutObject and s3:AbortMultipartUpload", p.putLarge},
		{"conditional put", "s3:PutObject with If-None-Match", p.putConditional},
		{"delete", "s3:DeleteObject", p.delete},
	} {
		var cancel context.CancelFunc
		p.ctx, cancel = context.WithTimeout(ctx, probeTimeout)
		err := step.try()
		cancel()
		_, folder := s.(*Folder)
		if folder {
			step.permission = filePermission(step.permission)
		}
		steps = append(steps, Step{step.name, step.permission, err})
		if isPermanent(err) || folder && err != nil {
			break
		}
	}
	return steps, verdict(s, steps)
}

// filePermission maps an S3 permission to its file system equivalent.
func filePermission(permission string) string {
	if permission == "s3:GetObject" || permission == "s3:ListBucket" {
		return "read"
	}
	return "write"
}

// isPermanent reports whether every other step would fail with the same error.
func isPermanent(err error) bool {
	switch fault.Of(err) {
	case fault.Unreachable, fault.Unauthenticated, fault.Invalid, fault.Timeout:
		return true
	}
	return false
}

func verdict(s Store, steps []Step) error {
	i := slices.IndexFunc(steps, func(s Step) bool { return s.Err != nil })
	if i < 0 {
		return nil
	}
	var missing []string
	for _, step := range steps {
		if fault.Of(step.Err) == fault.Forbidden {
			missing = append(missing, step.Permission)
		}
	}
	first := steps[i]
	err := fault.New(fault.Of(first.Err), "cannot use %s: %s: %v", s, first.Name, first.Err)
	if _, folder := s.(*Folder); len(missing) > 0 && !folder {
		return err.WithHint("grant %s", strings.Join(missing, ", ")).WithDetail("missing", strings.Join(missing, ","))
	}
	return err.WithHint("%s", fault.As(first.Err).Hint)
}

type prober struct {
	ctx          context.Context
	s            Store
	small, large string
	data         []byte
}

// smallBytes is the size of the small test object.
const smallBytes = 1000

func (p *prober) store(name string, data []byte, when Condition) error {
	return p.s.Put(p.ctx, name, bytes.NewReader(data), when)
}

func (p *prober) put() error { return p.store(p.small, p.data[:smallBytes], Replace) }

func (p *prober) putLarge() error {
	if err := p.store(p.large, p.data, IfAbsent); err != nil {
		return err
	}
	if bucket, ok := p.s.(*S3); ok {
		return bucket.tryAbort(p.ctx, p.large)
	}
	return nil
}

// putConditional tries to store an existing object with IfAbsent and expects a Conflict.
func (p *prober) putConditional() error {
	err := p.store(p.small, p.data[:smallBytes], IfAbsent)
	if fault.Of(err) == fault.Conflict {
		return nil
	}
	if err == nil {
		return fault.New(fault.Unsupported, "the destination overwrote an existing object despite a conditional write").
			WithHint("use a server that supports If-None-Match; otherwise, two nodes could overwrite each other's log archive")
	}
	return err
}

func (p *prober) get() error { return p.read(Range{}, p.data[:smallBytes]) }

func (p *prober) getRange() error {
	return p.read(Range{Offset: 100, Length: 200}, p.data[100:300])
}

func (p *prober) read(r Range, want []byte) error {
	body, err := p.s.Get(p.ctx, p.small, r)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(got, want) {
		err = fault.New(fault.Integrity, "the %d bytes read back differ from the bytes written", len(got))
	}
	return err
}

func (p *prober) list() error {
	for info, err := range p.s.List(p.ctx, p.small, "") {
		if err != nil {
			return err
		}
		if info.Name == p.small && info.Size == smallBytes {
			return nil
		}
	}
	return fault.New(fault.Integrity, "a stored object is missing from the listing")
}

func (p *prober) delete() error {
	for _, name := range []string{p.small, p.large} {
		if err := p.s.Delete(p.ctx, name); err != nil {
			return err
		}
	}
	_, err := p.s.Stat(p.ctx, p.small)
	if fault.Of(err) == fault.NotFound {
		return nil
	}
	if err == nil {
		return fault.New(fault.Integrity, "a deleted object still exists")
	}
	return err
}
