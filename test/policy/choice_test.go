package policy

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
)

// A table lists the values of a dimension.
type table[T any] []struct {
	weight int
	name   string
	value  T
}

// A choice names the value that a plan has in one dimension.
type choice struct{ dimension, name string }

// A chooser records the choices of a seed.
type chooser struct {
	seed    int
	choices []choice
}

// pick returns a random value that passes all filters. Each dimension has a separate random source,
// so a change to one table does not affect the choices from other tables.
func pick[T any](c *chooser, dimension string, rows table[T], filters ...func(T) bool) T {
	candidates := make([]int, 0, 128)
	for i, row := range rows {
		if !slices.ContainsFunc(filters, func(passes func(T) bool) bool { return !passes(row.value) }) {
			for range row.weight {
				candidates = append(candidates, i)
			}
		}
	}
	random := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, c.seed, dimension))))
	row := rows[candidates[random.IntN(len(candidates))]]
	c.choices = append(c.choices, choice{dimension, row.name})
	return row.value
}

// chance returns a table that yields true with the given probability.
func chance(percent int) table[bool] {
	return table[bool]{{percent, "yes", true}, {100 - percent, "no", false}}
}
