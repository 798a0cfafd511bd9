package target

import "time"

// SetLink replaces the system call that makes a hard link in a folder.
func (t *Target) SetLink(link func(oldname, newname string) error) {
	t.backend.(*folderBackend).link = link
}

// SetPartSize makes uploads in parts cheap to test.
func (t *Target) SetPartSize(size int64) { t.backend.(*s3Backend).partSize = size }

// SetStallTimeout shortens the time after which a silent S3 server fails a request.
func (t *Target) SetStallTimeout(limit time.Duration) {
	t.backend.(*s3Backend).transport.DialContext = newTransport(nil, limit).DialContext
}

// Endpoint returns where requests to S3 would go, and with which credentials.
func (t *Target) Endpoint() []string {
	b := t.backend.(*s3Backend)
	return []string{b.endpoint.String(), b.region, b.accessKey, b.secretKey, b.token}
}
