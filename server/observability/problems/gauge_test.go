package problems

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// gather returns the values of a gauge by the values of their labels, in the order of the labels' names.
func gather(t *testing.T, list []adminapi.Problem, err error) map[string]float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(Gauge(func(context.Context) (adminapi.ClusterStatus, error) {
		return adminapi.ClusterStatus{Attention: list}, err
	}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := make(map[string]float64)
	for _, m := range families[0].GetMetric() {
		var labels []string
		for _, l := range m.GetLabel() {
			labels = append(labels, strings.Fields(l.GetValue())...)
		}
		values[strings.Join(labels, " ")] = m.GetGauge().GetValue()
	}
	return values
}

func TestGaugeCountsAnyKindAndIsBounded(t *testing.T) {
	var list []adminapi.Problem
	for i := range maxSeries + 50 {
		list = append(list, adminapi.Problem{Level: adminapi.ProblemWarn, Kind: "future", Upstream: fmt.Sprint("u", i), Text: "ann@example.org"})
	}
	got := gather(t, list, nil)
	if len(got) != maxSeries+2 || got["future warn false u0"] != 1 || got["future warn false _other"] != 50 {
		t.Errorf("%d series, and %v others", len(got), got["future warn false _other"])
	}
}

func TestGaugeReportsAnErrorAsUnknown(t *testing.T) {
	if got := gather(t, nil, errors.New("no state")); got["cluster unknown false"] != 1 {
		t.Errorf("got %v", got)
	}
}
