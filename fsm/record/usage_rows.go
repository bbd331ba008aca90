package record

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// A UsageClient is the credential with which a user made calls.
type UsageClient struct {
	Token  string // name of the API token; "" for a JWT or a sign-in
	Client string // never self-reported
	Scopes string // sorted, and separated by spaces
}

// A UsageTarget is an item as a client reached it.
type UsageTarget struct {
	Via    string // virtual server, or ""
	Server string
	Item   string // the server's name for a tool, or a placeholder
}

// A UsageRow counts the calls of one client to one target.
type UsageRow struct {
	UsageClient
	UsageTarget
	Counts UsageCounts
}

const rowNames = 6

func (r *UsageRow) names() [rowNames]string {
	return [...]string{r.Token, r.Client, r.Scopes, r.Via, r.Server, r.Item}
}

// UsageRows are sorted by their names. A report reads millions of rows, so they have a packed
// encoding that decodes without reflection (docs/format/usage.md).
type UsageRows []UsageRow

// Find returns the position of the row with the names of r, or the position at which to insert it.
func (rows UsageRows) Find(r *UsageRow) (int, bool) {
	wanted := r.names()
	return slices.BinarySearchFunc(rows, wanted[:], func(row UsageRow, wanted []string) int {
		names := row.names()
		return slices.Compare(names[:], wanted)
	})
}

// Merge adds more to rows, and returns the rows that exceed maxRows or MaxUsageRowBytes.
func (rows *UsageRows) Merge(more UsageRows, maxRows int) (overflow UsageRows) {
	size := 0
	for i := range *rows {
		size += rows.nameBytes(i, &(*rows)[i])
	}
	for _, r := range more {
		at, found := rows.Find(&r)
		if found {
			(*rows)[at].Counts.Add(&r.Counts)
		} else if grown := size + rows.nameBytes(at, &r); len(*rows) < maxRows && grown <= MaxUsageRowBytes {
			*rows, size = slices.Insert(*rows, at, r), grown
		} else {
			overflow = append(overflow, r)
		}
	}
	return overflow
}

// shared returns how many leading names the row at a position has in common with its predecessor.
func (rows UsageRows) shared(at int, names *[rowNames]string) (n int) {
	var previous [rowNames]string
	if at > 0 {
		previous = rows[at-1].names()
	}
	for n < rowNames && names[n] == previous[n] {
		n++
	}
	return n
}

func (rows UsageRows) nameBytes(at int, r *UsageRow) (size int) {
	names := r.names()
	for _, name := range names[rows.shared(at, &names):] {
		size += 2 + len(name)
	}
	return size
}

// MarshalBinary returns the packed encoding of rows.
func (rows UsageRows) MarshalBinary() ([]byte, error) {
	data := make([]byte, 0, 32*len(rows))
	for i := range rows {
		names, c := rows[i].names(), &rows[i].Counts
		shared := rows.shared(i, &names)
		data = append(data, byte(shared))
		for _, name := range names[shared:] {
			data = append(binary.AppendUvarint(data, uint64(len(name))), name...)
		}
		for _, n := range [...]uint64{c.Calls, c.Errors, c.Denied, c.Other, c.Micros, uint64(c.LastUsed)} {
			data = binary.AppendUvarint(data, n)
		}
	}
	return data, nil
}

var errUsageRows = errors.New("invalid usage rows")

// UnmarshalBinary replaces rows with the decoded rows, and reuses their capacity.
func (rows *UsageRows) UnmarshalBinary(data []byte) error {
	text, at := string(data), 0 // all names share one allocation
	var names [rowNames]string
	var counts [6]uint64
	for *rows = (*rows)[:0]; at < len(data); {
		shared := int(data[at])
		at++
		for i := shared; i < rowNames; i++ {
			size, n := binary.Uvarint(data[at:])
			if at += n; n <= 0 || size > uint64(len(data)-at) {
				return errUsageRows
			}
			names[i] = text[at : at+int(size)]
			at += int(size)
		}
		for i := range counts {
			count, n := binary.Uvarint(data[at:])
			if n <= 0 {
				return errUsageRows
			}
			counts[i], at = count, at+n
		}
		if shared > rowNames || counts[5] > math.MaxUint16 {
			return errUsageRows
		}
		*rows = append(*rows, UsageRow{
			UsageClient{names[0], names[1], names[2]},
			UsageTarget{names[3], names[4], names[5]},
			UsageCounts{counts[0], counts[1], counts[2], counts[3], counts[4], Day(counts[5])},
		})
	}
	return nil
}
