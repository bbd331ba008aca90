package auditstore

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Found is a directory of segments and the chain to which they are expected to belong.
type Found struct {
	Dir   string
	Chain Chain
}

// maxDepth is the maximum depth of Find's search. It is enough to find nodes/n1/data/audit/n1 from
// nodes.
const maxDepth = 5

// Find searches dirs and their subdirectories for chains. It attributes all chains to the cluster
// that most segments name. A chain is named after its directory, unless no segment anywhere has
// that chain name. In that case, the segments in the directory determine the name.
func Find(dirs ...string) ([]Found, error) {
	f := finder{clusters: make(map[record.ID]int), names: make(map[string]int)}
	for _, dir := range dirs {
		root, err := filepath.EvalSymlinks(dir) // WalkDir does not follow symbolic links
		if err != nil {
			return nil, err
		}
		if err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
			if err != nil || !e.IsDir() {
				return err
			}
			below := strings.TrimPrefix(path, root)
			if name := e.Name(); below != "" && (name == "lost+found" || name == "restore.tmp" || strings.HasPrefix(name, "previous.")) {
				return fs.SkipDir // a data directory holds these beside its node's data
			}
			if err := f.scanDir(path, filepath.Join(dir, below)); err != nil {
				return err
			}
			if strings.Count(below, string(os.PathSeparator)) == maxDepth {
				return fs.SkipDir
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	for i := range f.found {
		found := &f.found[i]
		found.Chain.Cluster = mostFrequent(f.clusters)
		if name := filepath.Base(found.Dir); f.names[name] > 0 || found.Chain.Name == "" {
			found.Chain.Name = name
		}
	}
	return f.found, nil
}

// A finder counts the clusters and chain names in segment headers.
type finder struct {
	found    []Found
	clusters map[record.ID]int
	names    map[string]int
}

// scanDir records the segments in the directory path, which is reported as dir.
func (f *finder) scanDir(path, dir string) error {
	segments, err := segmentsOf(path)
	if err != nil || len(segments) == 0 {
		return err
	}
	here := make(map[string]int)
	for _, segment := range segments {
		s, err := openSegment(segment)
		if s == nil {
			continue // reading the chain reports the error
		}
		if err == nil && !s.truncated {
			f.clusters[s.chain.Cluster]++
			f.names[s.chain.Name]++
			here[s.chain.Name]++
		}
		_ = s.close() // read-only
	}
	f.found = append(f.found, Found{Dir: dir, Chain: Chain{Name: mostFrequent(here)}})
	return nil
}

// mostFrequent returns the key with the highest count, or the zero value if counts is empty.
func mostFrequent[K comparable](counts map[K]int) (which K) {
	for k, n := range counts {
		if d := cmp.Or(n-counts[which], strings.Compare(fmt.Sprint(which), fmt.Sprint(k))); d > 0 {
			which = k
		}
	}
	return which
}
