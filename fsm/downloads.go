package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// DownloadsSince is the cluster version from which an upstream has the fields Downloads and HadSharedKey.
const DownloadsSince = 9

func governsDownloads(p *Proposal) bool {
	c, ok := p.Command.(*PutUpstream)
	return ok && (c.Upstream.Downloads != "" || c.Upstream.HadSharedKey)
}

// RecordSharedKey sets HadSharedKey before a process with a shared key starts in a user's home. No setting changes,
// so the upstream retains its revision and its time.
type RecordSharedKey struct {
	Alias string `cbor:"1,keyasint"`
}

func (*RecordSharedKey) kind() kind { return kindRecordSharedKey }

func (c *RecordSharedKey) validate() error { return record.ValidAlias(c.Alias) }

func (c *RecordSharedKey) apply(t *tx) Outcome {
	old, _ := t.upstream(c.Alias)
	if old == nil {
		return reject(fault.NotFound, "upstream %s does not exist", quote(c.Alias))
	}
	if old.Transport != record.TransportStdio {
		return accept()
	}
	next := *old
	next.HadSharedKey = true
	upstreams.put(t, old, &next)
	return accept()
}

func (*RecordSharedKey) rejections() []rejection {
	return []rejection{{fault.NotFound, "the upstream does not exist"}}
}

// mergeDownloads preserves the stricter setting. It also preserves HadSharedKey, because a restore does not rewind
// the homes. put returns the command that stores own.
func (m *merging) mergeDownloads(own, later *record.Upstream, put func() *PutUpstream) {
	if own.Transport != later.Transport {
		return
	}
	if ranksHigher(later.Downloads, own.Downloads, record.DownloadsOn, "", record.DownloadsOff) {
		lifted := *own
		own.Downloads = later.Downloads
		m.undo = EditOf(*own, lifted)
		m.restrict("allows fewer downloads", put())
	}
	if later.HadSharedKey && !own.HadSharedKey {
		own.HadSharedKey = true
		m.preserve(Carried, "has run with a shared key, which its homes can still hold", func() error {
			return m.t.applyRecovered(&RecordSharedKey{Alias: own.Alias})
		})
	}
}
