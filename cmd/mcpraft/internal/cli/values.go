package cli

// FirstNonEmpty returns the first non-empty value, or "".
func FirstNonEmpty(values ...string) string {
	for _, v := range values {
		if v != "" {
			return v
		}
	}
	return ""
}

// Map returns the result of calling of on each element of list.
func Map[T, U any](list []T, of func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = of(v)
	}
	return out
}

// SetIf sets *to to value if when is true.
func SetIf[T any](to *T, value T, when bool) {
	if when {
		*to = value
	}
}
