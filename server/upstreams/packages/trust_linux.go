package packages

// The places in which crypto/x509 looks for the system's CAs. It reads the first file, and every directory.
var (
	systemCAFiles = []string{
		"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/pki/tls/cacert.pem",
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/cert.pem",
	}
	systemCADirs = []string{"/etc/ssl/certs", "/etc/pki/tls/certs"}
)
