package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// nodeMetrics holds the metrics of a node by series, such as name{label="value"}.
type nodeMetrics map[string]float64

// metrics returns the metrics of a node. It fails if a required series is missing.
func (c *cluster) metrics(node int, required ...string) (nodeMetrics, error) {
	r, err := http.NewRequest(http.MethodGet, "http://"+c.admins[node]+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+benchAdmin)
	res, err := (&http.Client{Timeout: callTimeout}).Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, err
	}
	m := make(nodeMetrics)
	for l := range strings.SplitSeq(string(text), "\n") {
		space := strings.LastIndexByte(l, ' ')
		if value, err := strconv.ParseFloat(l[space+1:], 64); err == nil && space > 0 {
			m[l[:space]] = value
		}
	}
	for _, series := range required {
		if _, ok := m[series]; !ok {
			return nil, fmt.Errorf("%s has no metric %s", nodeName(node), series)
		}
	}
	return m, nil
}

// metric returns the value of a series of the first node.
func (c *cluster) metric(series string) (int, error) {
	m, err := c.metrics(0, series)
	return int(m[series]), err
}

// sum adds up the series that start with prefix.
func (m nodeMetrics) sum(prefix string) (sum float64) {
	for series, value := range m {
		if strings.HasPrefix(series, prefix) {
			sum += value
		}
	}
	return sum
}
