package target

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"holon/configs"
)

// server is all that a request to S3 needs.
type server struct {
	bucket, prefix              string
	endpoint                    *url.URL
	custom                      bool // the endpoint was given
	region                      string
	accessKey, secretKey, token string
	roots                       *x509.CertPool
}

func openS3(rest string, settings configs.BackupS3, env []string, roots *x509.CertPool) (backend, error) {
	s := server{roots: roots}
	if err := s.setAddress(rest); err != nil {
		return nil, err
	}
	if err := errors.Join(s.setEndpoint(settings, env), s.setKeys(settings, env)); err != nil {
		return nil, err
	}
	return newBucket(s)
}

func (s *server) setAddress(rest string) error {
	s.bucket, s.prefix, _ = strings.Cut(rest, "/")
	s.prefix = strings.TrimSuffix(s.prefix, "/")
	odd := func(part string) bool { return part == "" || part == "." || part == ".." }
	switch {
	case strings.Contains(rest, "@"):
		return errors.New("the address must not have keys or an @: set backup.s3.access_key and backup.s3.secret_key")
	case strings.ContainsAny(rest, "?#"):
		return errors.New("the address must not have options: set backup.s3.endpoint and backup.s3.region")
	case strings.Contains(s.bucket, ":"):
		return errors.New("the address must begin with the bucket, not with a server: put the server in backup.s3.endpoint")
	case s3utils.CheckValidBucketName(s.bucket) != nil:
		return errors.New("the name of a bucket has 3 to 63 letters, digits, dots and dashes: write s3://bucket/prefix")
	case s.prefix != "" && slices.ContainsFunc(strings.Split(s.prefix, "/"), odd):
		return errors.New("the prefix must not have //, . or .. in it: write s3://bucket/prefix")
	}
	return nil
}

var regionName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)

func (s *server) setEndpoint(settings configs.BackupS3, env []string) error {
	s.region = cmp.Or(settings.Region, variable(env, "AWS_REGION"), variable(env, "AWS_DEFAULT_REGION"))
	if s.region != "" && !regionName.MatchString(s.region) {
		return errors.New("backup.s3.region (or AWS_REGION) must be a name such as eu-central-1")
	}
	text := cmp.Or(settings.Endpoint, variable(env, "AWS_ENDPOINT_URL_S3"), variable(env, "AWS_ENDPOINT_URL"))
	s.custom = text != ""
	switch {
	case !s.custom && s.region == "":
		return errors.New("the S3 server is unknown: set backup.s3.region for AWS, or backup.s3.endpoint for another server")
	case !s.custom:
		text = "https://s3." + s.region + ".amazonaws.com" // the client corrects this for regions with another domain
	case !strings.Contains(text, "://"):
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || *u != (url.URL{Scheme: u.Scheme, Host: u.Host}) {
		return errors.New("backup.s3.endpoint (or AWS_ENDPOINT_URL) must be a URL such as https://s3.example.com:9000, without keys, bucket or path")
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero Addr for a name
	if u.Scheme == "http" && !settings.Insecure && !ip.IsLoopback() && !strings.EqualFold(u.Hostname(), "localhost") {
		return fmt.Errorf("backup.s3.endpoint would send all data to %s without TLS: use https://, or set backup.s3.insecure: true", u.Hostname())
	}
	s.endpoint, s.region = u, cmp.Or(s.region, s3utils.GetRegionFromURL(*u), "us-east-1")
	return nil
}

// setKeys takes both keys from one place: a key of the settings never fits a secret or a token of the environment.
func (s *server) setKeys(settings configs.BackupS3, env []string) error {
	access, secret := "backup.s3.access_key", "backup.s3.secret_key"
	s.accessKey, s.secretKey = settings.AccessKey, settings.SecretKey
	if s.accessKey+s.secretKey == "" {
		access, secret = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
		s.accessKey, s.secretKey, s.token = variable(env, access), variable(env, secret), variable(env, "AWS_SESSION_TOKEN")
	}
	switch {
	case s.accessKey+s.secretKey == "":
		return errors.New("there are no keys for S3: set backup.s3.access_key and backup.s3.secret_key, or AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY; holon does not use AWS profiles or the role of an instance")
	case s.accessKey == "" || s.secretKey == "":
		return fmt.Errorf("only one of %s and %s is set: set both", access, secret)
	case strings.ContainsFunc(s.accessKey+s.token, unicode.IsSpace) || strings.TrimSpace(s.secretKey) != s.secretKey:
		return fmt.Errorf("%s, %s or the session token has a space or a line end: remove it", access, secret)
	}
	return nil
}

// variable returns the last value of a name, as a process would see it.
func variable(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
