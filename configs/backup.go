package configs

import "time"

// backupKey is a name that a module may have too. Its section then replaces the group, and the program has no continuous backup.
const backupKey = "backup"

// Backup is the continuous backup of the modules' data files.
type Backup struct {
	// To is a folder that exists, or s3://bucket/prefix. Empty means off.
	To string `yaml:"to" like:"url,path,dir,target,bucket" help:"target of the continuous backup of the SQLite files; an existing folder, or s3://bucket/prefix; use the same on all nodes; empty means off"`
	// Every is how often changes are sent.
	Every time.Duration `yaml:"every" like:"interval,sync_interval" help:"how often the continuous backup sends changes; 100ms to 1h"`
	// Keep is how far back a restore can go.
	Keep time.Duration `yaml:"keep" like:"retention" help:"how far back in time the continuous backup can restore; 1h to 8760h"`

	S3 BackupS3 `yaml:"s3"`
}

// BackupS3 is how to reach an address that begins with s3://. For an empty setting, the usual AWS variable is read.
type BackupS3 struct {
	// Endpoint is the URL of the server. Empty means AWS.
	Endpoint string `yaml:"endpoint" like:"url,endpoint_url,host" help:"URL of the S3 server, such as https://s3.example.com; empty means AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, and without these AWS itself"`
	// Region is the bucket's region.
	Region string `yaml:"region" help:"region of the S3 bucket; empty means AWS_REGION or AWS_DEFAULT_REGION, and without these us-east-1 if an endpoint is set"`
	// AccessKey and SecretKey sign the requests.
	AccessKey string `yaml:"access_key" like:"access_key_id" secret:"true" help:"access key ID for S3; empty means AWS_ACCESS_KEY_ID"`
	SecretKey string `yaml:"secret_key" like:"secret_access_key" secret:"true" help:"secret access key for S3; empty means AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if that is set"`
	// Insecure allows an http:// endpoint that is not loopback.
	Insecure bool `yaml:"insecure" help:"allow the backup to use an S3 server without TLS; not needed for a server on loopback"`
}

func (b *Backup) validate() []error {
	return []error{
		Between("backup.every", b.Every, 100*time.Millisecond, time.Hour),
		Between("backup.keep", b.Keep, time.Hour, 365*24*time.Hour),
	}
}
