module etcdd/tests/certificates

// etcd 3.7's. It sets the defaults of GODEBUG, and so what crypto/x509 accepts.
go 1.26.0
