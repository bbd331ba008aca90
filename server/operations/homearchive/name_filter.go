package homearchive

import "hash/maphash"

const (
	filterBits   = 1 << 27 // 16 MiB
	filterProbes = 4
)

// A NameFilter is a Bloom filter, because the retained backups can name any number of archives. It never misses a name
// that was added. It wrongly reports one name in a million after a million additions, and one in 200 after ten million.
// Each filter errs for other names, so such an archive remains only until a later sweep. The zero value is empty.
type NameFilter struct {
	seed maphash.Seed
	bits []byte
}

// Add adds a name.
func (f *NameFilter) Add(name string) {
	if f.bits == nil {
		f.seed = maphash.MakeSeed()
		f.bits = make([]byte, filterBits/8)
	}
	for _, bit := range f.probes(name) {
		f.bits[bit/8] |= 1 << (bit % 8)
	}
}

// MayHave reports whether name can have been added.
func (f *NameFilter) MayHave(name string) bool {
	if f.bits == nil {
		return false
	}
	for _, bit := range f.probes(name) {
		if f.bits[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

func (f *NameFilter) probes(name string) (bits [filterProbes]uint32) {
	hash := maphash.String(f.seed, name)
	first := uint32(hash)
	step := uint32(hash>>32) | 1
	for i := range bits {
		bits[i] = (first + uint32(i)*step) % filterBits
	}
	return bits
}
