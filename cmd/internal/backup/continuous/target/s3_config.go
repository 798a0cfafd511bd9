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

	"holon/configs/runtime/loader"
)

// s3Config holds the validated address, endpoint and credentials of an S3 target.
type s3Config struct {
	bucketName, prefix          string
	endpoint                    *url.URL
	customEndpoint              bool // the endpoint was configured, and not derived from the region
	region                      string
	accessKey, secretKey, token string
	role                        *roleProvider // nil unless backup.s3.use_role replaces the keys
	roots                       *x509.CertPool
}

func openS3(location string, settings loader.BackupS3, env []string, roots *x509.CertPool) (backend, error) {
	config := s3Config{roots: roots}
	if err := config.setAddress(location); err != nil {
		return nil, err
	}
	if err := errors.Join(config.setEndpoint(settings, env), config.setKeys(settings, env)); err != nil {
		return nil, err
	}
	return newS3Backend(config)
}

func (c *s3Config) setAddress(location string) error {
	c.bucketName, c.prefix, _ = strings.Cut(location, "/")
	c.prefix = strings.TrimSuffix(c.prefix, "/")
	isInvalid := func(part string) bool { return part == "" || part == "." || part == ".." }
	switch {
	case strings.Contains(location, "@"):
		return errors.New("the address must not have keys or an @: set backup.s3.access_key and backup.s3.secret_key")
	case strings.ContainsAny(location, "?#"):
		return errors.New("the address must not have options: set backup.s3.endpoint and backup.s3.region")
	case strings.Contains(c.bucketName, ":"):
		return errors.New("the address must begin with the bucket, not with a server: put the server in backup.s3.endpoint")
	case s3utils.CheckValidBucketName(c.bucketName) != nil:
		return errors.New("the name of a bucket has 3 to 63 letters, digits, dots and dashes: write s3://bucket/prefix")
	case c.prefix != "" && slices.ContainsFunc(strings.Split(c.prefix, "/"), isInvalid):
		return errors.New("the prefix must not have //, . or .. in it: write s3://bucket/prefix")
	}
	return nil
}

var regionPattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)

func (c *s3Config) setEndpoint(settings loader.BackupS3, env []string) error {
	c.region = cmp.Or(settings.Region, lookupEnv(env, "AWS_REGION"), lookupEnv(env, "AWS_DEFAULT_REGION"))
	if c.region != "" && !regionPattern.MatchString(c.region) {
		return errors.New("backup.s3.region (or AWS_REGION) must be a name such as eu-central-1")
	}
	text := cmp.Or(settings.Endpoint, lookupEnv(env, "AWS_ENDPOINT_URL_S3"), lookupEnv(env, "AWS_ENDPOINT_URL"))
	c.customEndpoint = text != ""
	switch {
	case !c.customEndpoint && c.region == "":
		return errors.New("the S3 server is unknown: set backup.s3.region for AWS, or backup.s3.endpoint for another server")
	case !c.customEndpoint:
		text = "https://" + awsHost("s3", c.region)
	case !strings.Contains(text, "://"):
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || *u != (url.URL{Scheme: u.Scheme, Host: u.Host}) {
		return errors.New("backup.s3.endpoint (or AWS_ENDPOINT_URL) must be a URL such as https://s3.example.com:9000, without keys, bucket or path")
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // ip is the zero Addr if the host is a name
	if u.Scheme == "http" && !settings.Insecure && !ip.IsLoopback() && !strings.EqualFold(u.Hostname(), "localhost") {
		return fmt.Errorf("backup.s3.endpoint would send all data to %s without TLS: use https://, or set backup.s3.insecure: true", u.Hostname())
	}
	c.endpoint, c.region = u, cmp.Or(c.region, s3utils.GetRegionFromURL(clientEndpoint(*u)), "us-east-1")
	if u.Hostname() == "s3.amazonaws.com" { // the global endpoint does not serve the buckets of newer regions
		u.Host = awsHost("s3", c.region)
	}
	return nil
}

// setKeys takes the access key and the secret key either from the settings or from the environment. It never mixes the two sources,
// because their values would not match. A role replaces both.
func (c *s3Config) setKeys(settings loader.BackupS3, env []string) error {
	if settings.UseRole {
		return c.setRole(settings)
	}
	access, secret := "backup.s3.access_key", "backup.s3.secret_key"
	c.accessKey, c.secretKey = settings.AccessKey, settings.SecretKey
	if c.accessKey+c.secretKey == "" {
		access, secret = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
		c.accessKey, c.secretKey, c.token = lookupEnv(env, access), lookupEnv(env, secret), lookupEnv(env, "AWS_SESSION_TOKEN")
	}
	switch {
	case c.accessKey+c.secretKey == "":
		return errors.New("there are no keys for S3: set backup.s3.access_key and backup.s3.secret_key, or AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY; for the role of an instance or a pod, set backup.s3.use_role")
	case c.accessKey == "" || c.secretKey == "":
		return fmt.Errorf("only one of %s and %s is set: set both", access, secret)
	case strings.ContainsFunc(c.accessKey+c.token, unicode.IsSpace) || strings.TrimSpace(c.secretKey) != c.secretKey:
		return fmt.Errorf("%s, %s or the session token has a space or a line end: remove it", access, secret)
	}
	return nil
}

// lookupEnv returns the value of a variable in env, or "". The last entry for a name wins.
func lookupEnv(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
