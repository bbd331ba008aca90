package main

import "testing"

const repository = "../../.."

func TestOutputsAreCurrent(t *testing.T) {
	stale, err := staleOutputs(repository)
	if err != nil {
		t.Fatal(err)
	}
	for path := range stale {
		t.Errorf("%s is stale; run: go generate ./server/adminapi", path)
	}
}
