package archive

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// A Verification is the result of verifying the archive.
type Verification struct {
	Segments int      // segments read
	Entries  uint64   // entries in those segments
	Bytes    int64    // stored size of those segments
	Damage   []Damage // if empty, everything except the gaps can be restored
	Gaps     []Gap
	Unopened []Unopened // not verified, because no available key opens them
}

// Unopened is a run of consecutive segments that are encrypted for keys that are not available.
type Unopened struct {
	Timeline record.Timeline
	First    uint64 // first index
	Last     uint64
	Segments int
	Keys     []string // IDs; any one of these keys opens the segments
}

// Damage describes a corrupt or missing object.
type Damage struct {
	Object  string
	Problem string // the problem and the indexes that it affects
	Hint    string
}

// VerifySegments reads the whole archive. It checks that every segment decrypts, decompresses,
// matches its checksums and its name, and links to the previous segment. It also checks that each
// label points to the entry that created it, and that nothing the cluster has recorded is missing.
// For backups it reads only the metadata; use Verify for their contents.
//
// It continues past segments for which it has no key, and lists them. An unreachable destination is
// an error.
func (b *Backups) VerifySegments(ctx context.Context, told Progress) (Verification, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return Verification{}, err
	}
	return VerifySegments(ctx, backups, b.Survey, told)
}

// VerifySegments is like Backups.VerifySegments, but gets the expected contents from look. It calls
// look before and after reading the segments.
func VerifySegments(ctx context.Context, backups snapshot.Backups, look func(context.Context) (*Survey, error), told Progress) (Verification, error) {
	before, err := look(ctx)
	if err != nil {
		return Verification{}, err
	}
	v := verifier{Backups: backups, ctx: ctx, onProgress: told, survey: before}
	if err := v.manifests(); err != nil {
		return Verification{}, err
	}
	if err := v.labels(); err != nil {
		return Verification{}, err
	}
	for _, c := range before.Chains {
		for _, run := range c.Runs {
			if err := v.run(run); err != nil {
				return Verification{}, err
			}
		}
	}
	after, err := look(ctx) // segments pruned during the verification are not gaps
	if err != nil {
		return Verification{}, err
	}
	v.result.Gaps = after.Gaps()
	return v.result, nil
}

type verifier struct {
	snapshot.Backups
	ctx        context.Context
	onProgress Progress
	survey     *Survey
	result     Verification
}

// manifests checks the backups' metadata, and that the latest recorded backup exists.
func (v *verifier) manifests() error {
	newest, there := v.survey.Archive.Backup, false
	for _, b := range v.survey.Backups {
		there = there || newest != nil && b.ID == newest.ID
		for object, err := range b.Spoilt() {
			v.damaged(object, err)
		}
	}
	if newest == nil || there {
		return nil
	}
	_, err := v.Show(v.ctx, newest.ID)
	if fault.Of(err) != fault.NotFound {
		return err
	}
	gone := snapshot.Manifest{ID: newest.ID, State: snapshot.State{Cluster: v.survey.Cluster}}.Object()
	v.damaged(gone, fault.New(fault.Integrity, "%s is missing from %s: the latest backup, at index %d, is lost", gone, v.Store, newest.Index).
		WithHint("a restore will start from the previous backup; to take a new backup, run `mcpraft backup run`"))
	return nil
}

// labels verifies every archived label and reports expected labels that are missing.
func (v *verifier) labels() error {
	for _, l := range v.survey.Labels {
		switch err := l.Verify(v.ctx, v.Store); fault.Of(err) {
		case 0, fault.NotFound: // NotFound means pruned since the survey
		case fault.Integrity:
			v.damaged(l.Object(), err)
		default:
			return err
		}
	}
	for _, want := range v.survey.Named {
		l := wal.Label{Cluster: v.survey.Cluster, Timeline: want.Timeline, Index: want.Index, LogTime: want.LogTime, Name: want.Name}
		if !slices.ContainsFunc(v.survey.Labels, func(have wal.Label) bool { return have.Object() == l.Object() }) {
			v.damaged(l.Object(), fault.New(fault.Integrity, "label %s is missing from %s: --to-label cannot find it", l.Name, v.Store).
				WithHint("use --to-index %d to restore to the same point in time", l.Index))
		}
	}
	return nil
}

// checkLabels checks that the labels at e's index were created by e.
func (v *verifier) checkLabels(ref wal.Ref, e wal.Entry) {
	for _, l := range v.survey.Labels {
		if l.Timeline == ref.Timeline && l.Index == e.Index && !createsLabel(e, l.Name) {
			v.damaged(l.Object(), fault.New(fault.Integrity, "label %s points to index %d, where it was not created: %s has been modified", l.Name, l.Index, l.Object()).
				WithHint("do not restore to this label; to see its correct position, run `mcpraft pitr labels`"))
		}
	}
}

// createsLabel reports whether e contains the command that creates label.
func createsLabel(e wal.Entry, label string) bool {
	envelope, err := fsm.DecodeEnvelope(e.Data)
	return err == nil && slices.ContainsFunc(envelope.Proposals, func(p fsm.Proposal) bool {
		c, ok := p.Command.(*fsm.PutLabel)
		return ok && c.Name == label
	})
}

// run reads the segments of a run and checks their hash chain. It compares full hashes, whereas
// object names hold only prefixes.
func (v *verifier) run(run wal.Run) error {
	var before *[32]byte
	for _, ref := range run {
		header, hash, err := v.segment(ref)
		switch {
		case fault.Of(err) == fault.Forbidden && fault.As(err).Details["keys"] != "":
			v.unopened(ref, strings.Split(fault.As(err).Details["keys"], ","))
			before = nil
			continue
		case fault.Of(err) == fault.Integrity:
			if gone, statErr := v.segmentMissing(ref); gone || statErr != nil {
				before = nil
				if statErr != nil {
					return statErr
				}
				continue
			}
			v.damaged(ref.Name(), err)
			before = nil
			continue
		case err != nil:
			if !v.rejectedByWorkingKey(ref) {
				return err
			}
			v.damaged(ref.Name(), fault.New(fault.Integrity, "a root key works, but cannot decrypt %s: %v", ref, err).
				WithHint("if the key was recreated, a restore that replays this segment needs the recovery kit (--kit); otherwise, the segment is corrupt"))
			before = nil
			continue
		case before != nil && header.Previous != *before:
			v.damaged(ref.Name(), fault.New(fault.Integrity, "%s does not follow the previous segment: the hashes do not match", ref))
		}
		before = &hash
		v.result.Segments++
		if v.result.Bytes += ref.Size; v.onProgress != nil {
			v.onProgress(v.result.Bytes)
		}
	}
	return nil
}

// rejectedByWorkingKey reports whether no key decrypts a segment although each of its tokens and KMSs works. Unlike an
// outage, such a failure must not prevent the verification of the other segments.
func (v *verifier) rejectedByWorkingKey(ref wal.Ref) (rejected bool) {
	head, err := segmentHead(v.ctx, v.Store, ref)
	if err != nil || v.Policy.Ring.OpensHead(head) == nil {
		return false
	}
	roots := v.Policy.Ring.OnlyRoots()
	roots.Answering() // Check needs a root that has responded before
	for _, root := range roots.Roots() {
		if err := root.Check(v.ctx, head); errors.Is(err, seal.ErrOutdated) {
			rejected = true
		} else if fault.Of(err) != fault.NotFound {
			return false
		}
	}
	return rejected
}

// unopened adds a segment to the last run of unopened segments, or starts a new run.
func (v *verifier) unopened(ref wal.Ref, keys []string) {
	if n := len(v.result.Unopened); n > 0 {
		if last := &v.result.Unopened[n-1]; last.Timeline == ref.Timeline && last.Last+1 == ref.First && slices.Equal(last.Keys, keys) {
			last.Last, last.Segments = ref.Last, last.Segments+1
			return
		}
	}
	v.result.Unopened = append(v.result.Unopened, Unopened{ref.Timeline, ref.First, ref.Last, 1, keys})
}

func (v *verifier) damaged(object string, err error) {
	e := fault.As(err)
	v.result.Damage = append(v.result.Damage, Damage{Object: object, Problem: e.Message, Hint: e.Hint})
}

// segmentMissing reports whether a segment no longer exists, in which case it is reported as a gap
// instead.
func (v *verifier) segmentMissing(ref wal.Ref) (bool, error) {
	_, err := v.Store.Stat(v.ctx, ref.Name())
	if fault.Of(err) == fault.NotFound {
		return true, nil
	}
	return false, err
}

func (v *verifier) segment(ref wal.Ref) (h wal.Header, hash [32]byte, err error) {
	o, err := wal.Open(v.ctx, v.Store, v.Policy.Ring, ref)
	if err != nil {
		return h, hash, err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	entries := uint64(0)
	for e, err := range o.Entries() {
		if err != nil {
			return h, hash, err
		}
		v.checkLabels(ref, e)
		entries++
	}
	v.result.Entries += entries
	return o.Header(), o.Hash(), nil
}
