package catalog

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An upstream may lead back to this cluster through another host name, a bridge, or another
// gateway. Each side would then list the other's items under ever longer names. A direct loop is
// detected by the mark that a cluster's endpoints include in their self-description, which bridges
// preserve. A loop through another gateway is detected by finding this cluster's public names in
// its lists.

const loopMessage = "it leads back to this cluster"

// Mark returns the value that identifies a cluster to its clients, or nil if the cluster has no ID
// yet.
func Mark(cluster record.ID) []byte {
	if cluster.IsZero() {
		return nil
	}
	sum := sha256.Sum256(append([]byte("mcpraft cluster "), cluster[:]...))
	return mcp.Quote(hex.EncodeToString(sum[:8]))
}

// Marked adds the cluster's mark to an endpoint's self-description or to a request.
func Marked(result, mark []byte) []byte {
	if mark == nil {
		return result
	}
	return mcp.WithField(result, mark, "_meta", mcp.MetaCluster)
}

// IsMarked reports whether an endpoint's self-description or a request carries the given mark.
func IsMarked(result, mark []byte) bool {
	return mark != nil && string(mcp.Meta(result, mcp.MetaCluster)) == string(mark)
}

// LeadsBack returns the error for an upstream that is this cluster.
func LeadsBack(alias string) error {
	return fault.New(fault.Conflict, "upstream %q is not used: %s", alias, loopMessage).
		WithHint("mcpraft upstreams rm %s", alias).WithDetail("upstream", alias)
}

// loopDetector detects this cluster's items in an upstream's lists.
type loopDetector struct {
	view  *View // this cluster's items; nil disables detection
	peer  bool  // the upstream is another mcpraft cluster, with the same naming scheme
	ended map[string]bool
}

func newLoopDetector(v *View, peer bool) loopDetector {
	o := loopDetector{view: v, peer: peer, ended: make(map[string]bool)}
	if v != nil && peer {
		for _, k := range []Kind{Tool, Prompt} {
			for _, i := range v.Items(k) {
				o.ended[hashEnd(i.Public)[:hashDigits+1]] = true
			}
		}
	}
	return o
}

// has reports whether an item originates from this cluster, that is, whether its name is one of
// this cluster's public names with a gateway's prefix. A gateway that adds no prefix could have an
// unrelated item of the same name, so the description must match too.
func (o *loopDetector) has(k Kind, name string, raw []byte) bool {
	if o.view == nil {
		return false
	}
	if item, ok := o.view.Find(k, name); ok {
		return !o.peer && sameDescription(item.Raw, raw)
	}
	if hasURI(k) {
		_, inner, ok := UnwrapURI(name)
		item, ours := o.view.Find(k, inner)
		return ok && ours && (o.peer || !IsSkillURI(name) || sameDescription(item.Raw, raw)) // any server can prefix a skill's path
	}
	if o.peer && len(name) > hashDigits && o.ended[name[len(name)-hashDigits-1:]] {
		return true
	}
	for i := 1; i < len(name); i++ {
		if !o.endsInSeparator(name[:i]) {
			continue
		}
		if item, ok := o.view.Find(k, name[i:]); ok && (o.peer || sameDescription(item.Raw, raw)) {
			return true
		}
	}
	return false
}

// endsInSeparator reports whether server ends in a separator, so that an item name can follow it.
func (o *loopDetector) endsInSeparator(server string) bool {
	if o.peer {
		return strings.HasSuffix(server, separator)
	}
	return strings.IndexByte("_-./:", server[len(server)-1]) >= 0
}

func sameDescription(a, b []byte) bool {
	return string(mcp.Field(a, "description")) == string(mcp.Field(b, "description")) &&
		string(mcp.Field(a, "frontmatter")) == string(mcp.Field(b, "frontmatter"))
}
