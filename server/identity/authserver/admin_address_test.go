package authserver

import "testing"

func TestTheCLIsTokenGoesOnlyToMCPAddressesOfTheCluster(t *testing.T) {
	s := &Server{c: Config{PublicURL: gateway}}
	for address, want := range map[string]bool{
		gateway: true, "http://n1.example:7440": true, "wss://n1.example:7440": true, "http://127.0.0.1:7440": true, "tls://n1.example:7443": true,
		"http://gw.example:7440": false, "tcp://gw.example:7443": false, "https://gw.example:7440": true,
		"http://gw.example": false, "https://other.example:7440": false, "http://127.0.0.1:9": false, "http://n1.example:9": false, "tcp://other.example:7443": false,
	} {
		if got := s.isMCPURL(address, []string{"n1.example:7440", ""}); got != want {
			t.Errorf("%s: got %t", address, got)
		}
	}
}
