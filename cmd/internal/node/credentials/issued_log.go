package credentials

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"holon/cmd/internal/datadir"
)

// IssuedFile is the name of the log of issued certificates, in the folder of the certificate authority. The log also records the
// removal of nodes. Any process that uses the data dir may append to it.
//
// The log omits the nodes of this data dir. It also lacks the certificates that an earlier release or a copy of the authority has
// signed.
const IssuedFile = "issued.jsonl"

// These are the values of CertificateRecord.How: the way in which a node got its certificate, or that the node was removed.
const (
	IssuedOnRequest = "request"
	IssuedAsBundle  = "bundle"
	IssuedRemoved   = "removed"
)

// CertificateRecord is a log entry which says that a node got a certificate, or was removed from the cluster.
type CertificateRecord struct {
	Node string    `json:"node"`
	How  string    `json:"how"`
	At   time.Time `json:"at"`
	// Until is when the certificate expires. It is set only for a certificate that an operator created as a file (IssuedAsBundle).
	Until time.Time `json:"until,omitzero"`
}

func certificateLogPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.AuthorityDir, IssuedFile)
}

// RecordIssuedCertificate appends a record to IssuedFile, with the current time.
func RecordIssuedCertificate(dataDir string, record CertificateRecord) error {
	record.At = time.Now().UTC().Truncate(time.Second)
	line, err := json.Marshal(record)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(certificateLogPath(dataDir), os.O_WRONLY|os.O_CREATE|os.O_APPEND|syscall.O_NOFOLLOW, 0o600)
	if err == nil {
		_, err = f.Write(append([]byte("\n"), line...)) // the newline comes first, because a crash may have truncated the last line
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot record node %s in the list of issued certificates: %w", record.Node, err)
	}
	return nil
}

// ReadIssuedCertificates returns the nodes that got a certificate from this data dir's authority, with the latest log entry for each name. It
// includes nodes that have used a join token but have no log entry.
func ReadIssuedCertificates(dataDir string) (map[string]CertificateRecord, error) {
	text, err := datadir.ReadIfExists(certificateLogPath(dataDir))
	if err != nil {
		return nil, err
	}
	all := make(map[string]CertificateRecord)
	for _, name := range JoinTokenStore(dataDir).Nodes() {
		all[name] = CertificateRecord{Node: name, How: IssuedOnRequest}
	}
	for line := range bytes.Lines(text) {
		var record CertificateRecord
		if json.Unmarshal(line, &record) == nil {
			all[record.Node] = record
		}
	}
	return all, nil
}
