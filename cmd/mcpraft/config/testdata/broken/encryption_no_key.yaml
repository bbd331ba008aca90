version: 1
encryption: {mode: encrypt, algorithm: chacha20_poly1305}
keys: {backup: true}
fips: true
