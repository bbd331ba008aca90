package config

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/snapshot"
)

// Backup configures the destination, protection and retention of backups. Only the destination is
// required: the defaults then take backups, run restore drills and archive the log.
type Backup struct {
	Destination  Destination `yaml:"destination" help:"Where to store backups and the log archive; must be the same on every node. Setting a destination enables the settings below. Run mcpraft backup test-destination to test it."`
	Compression  string      `yaml:"compression" enum:"zstd,none" help:"Compression of backups and the log archive."`
	Encryption   Encryption  `yaml:"encryption" help:"Encryption of backups and the log archive."`
	Retention    Retention   `yaml:"retention" help:"Which backups to keep. A backup is kept if any rule matches it. If all rules except min_keep are 0, all backups are kept."`
	Prune        bool        `yaml:"prune" help:"After each backup that passes verify.after_backup, the leader deletes expired backups and the parts of the log archive that pitr.retention no longer needs. false: only mcpraft backup prune deletes them."`
	Schedule     string      `yaml:"schedule" help:"When the leader takes a backup, as a cron schedule: minute, hour, day of month, month and day of week, such as 0 */6 * * *, or @daily, or @every 6h. If both day fields are set, either can match. After missed runs, one backup is taken to catch up. Empty: on request, and once a day for pitr."`
	AlertIfOlder Duration    `yaml:"alert_if_older" min:"0s" max:"3650d" help:"Raise an alarm if the latest backup is older than this, regardless of the schedule. 0s: never."`
	TimeZone     string      `yaml:"timezone" help:"Time zone of the schedules, such as Europe/Berlin."`
	Verify       Verify      `yaml:"verify" help:"When the leader verifies the latest backup. A failed verification raises an alarm."`
}

// Verify configures the automatic verification of backups.
type Verify struct {
	AfterBackup string `yaml:"after_backup" enum:"none,files,decode,drill" help:"How to verify each backup after it is stored. files: check that every object exists; decode: read every byte; drill: also restore it on the leader's disk and check the digest."`
	Schedule    string `yaml:"schedule" help:"Schedule for additional verification of the latest backup, such as 0 4 * * 0, in the format of backup.schedule. Each run also reads the log archive to its end. Empty: never."`
	Level       string `yaml:"level" enum:"files,decode,drill" help:"Level of scheduled verifications."`
}

// A Destination is the storage for backups and the archived log.
type Destination struct {
	Type string `yaml:"type" enum:"none,local,s3" help:"none: no backups."`
	Path string `yaml:"path" path:"secret" read:"use" help:"local: absolute path of a directory, usually on a mounted file server."`
	S3   S3     `yaml:"s3" help:"s3: bucket settings."`
}

// S3 configures access to a bucket.
type S3 struct {
	Endpoint         string `yaml:"endpoint" help:"URL without a path, such as https://s3.eu-central-1.amazonaws.com."`
	Region           string `yaml:"region" help:"Region. Empty: the bucket's region on Amazon S3; otherwise us-east-1, which most servers accept."`
	Bucket           string `yaml:"bucket" help:"Name of an existing bucket."`
	Prefix           string `yaml:"prefix" help:"Prefix of all object names, without a trailing /."`
	PathStyle        string `yaml:"path_style" enum:"auto,on,off" help:"on: put the bucket name in the URL path. off: put it in the host name. auto: off for Amazon S3, otherwise on."`
	CAFile           string `yaml:"ca_file" path:"public" read:"start" help:"PEM file with CA certificates to trust instead of the system CAs."`
	AccessKeyFile    string `yaml:"access_key_file" path:"secret" read:"use" help:"File with the access key. Reloaded when it changes. Empty: use credentials from the environment, as the AWS tools do (AWS_ACCESS_KEY_ID, a pod or task role, ~/.aws)."`
	SecretKeyFile    string `yaml:"secret_key_file" path:"secret" read:"use" help:"File with the secret key. Reloaded when it changes. Must not be readable by other users."`
	SessionTokenFile string `yaml:"session_token_file" path:"secret" read:"use" help:"File with the session token for temporary keys (ASIA…). Reloaded when it changes. Must not be readable by other users."`
	InstanceRole     bool   `yaml:"instance_role" help:"Get credentials for the instance role from the EC2 metadata service if neither files nor the environment provide any."`
}

// Encryption configures how backups are encrypted.
type Encryption struct {
	Cipher     string   `yaml:"cipher" enum:"auto,none,aes_gcm,chacha20_poly1305" help:"Cipher, which requires a key. auto: encryption.algorithm if encryption.mode is encrypt, otherwise none."`
	KeyFiles   []string `yaml:"key_files" path:"secret" read:"start" help:"Key files (mcpraft keys generate FILE), read at startup. New backups are encrypted for the latest key in each file, and any one file can decrypt them, so store one in a separate location. Empty: use the node's root keys."`
	RotateDays int      `yaml:"rotate_days" min:"0" max:"36500" help:"Raise an alarm when a key has been in use for this many days. The alarm explains how to create the next key. 0: never."`
}

// Retention selects the backups to retain.
type Retention struct {
	Days    int `yaml:"days" min:"0" max:"36500" help:"Keep all backups that are less than this many days old."`
	Last    int `yaml:"keep_last" min:"0" max:"100000" help:"Keep this many of the latest backups."`
	Hourly  int `yaml:"hourly" min:"0" max:"100000" help:"Keep the latest backup of each hour (UTC) for this many hours."`
	Daily   int `yaml:"daily" min:"0" max:"100000" help:"Keep the latest backup of each day for this many days."`
	Weekly  int `yaml:"weekly" min:"0" max:"100000" help:"Keep the latest backup of each week for this many weeks. Weeks start on Monday."`
	Monthly int `yaml:"monthly" min:"0" max:"100000" help:"Keep the latest backup of each month for this many months."`
	MinKeep int `yaml:"min_keep" min:"1" max:"100000" help:"Always keep this many of the latest backups, regardless of their age."`
}

func defaultBackup() Backup {
	return Backup{
		Destination:  Destination{Type: "none", S3: S3{PathStyle: "auto"}},
		Compression:  "zstd",
		Encryption:   Encryption{Cipher: autoCipher, RotateDays: 365},
		Retention:    Retention{Days: 30, Hourly: 24, Daily: 7, Weekly: 4, Monthly: 6, MinKeep: 3},
		Prune:        true,
		Schedule:     "0 */6 * * *",
		AlertIfOlder: Duration(36 * time.Hour),
		TimeZone:     "UTC",
		Verify:       Verify{AfterBackup: "files", Schedule: "0 4 * * 0", Level: "drill"},
	}
}

const autoCipher = "auto"

// chooseBackupCipher replaces autoCipher, so that backups are encrypted if the disk is.
func (c *Config) chooseBackupCipher() {
	switch e := &c.Backup.Encryption; {
	case e.Cipher != autoCipher:
	case c.Encryption.Mode == string(atrest.Encrypt):
		e.Cipher = c.Encryption.Algorithm
	default:
		e.Cipher = seal.None.String()
	}
}

func (l *loader) checkBackup() {
	b := l.config.Backup
	switch b.Destination.Type {
	case "local":
		l.checkPath("backup.destination.path", b.Destination.Path)
	case "s3":
		l.checkBucket("backup.destination.s3", b.Destination.S3)
	}
	if b.Encryption.Cipher != "none" && len(b.Encryption.KeyFiles) == 0 && !l.config.NamesRootKeys() && l.config.Encryption.Mode != string(atrest.Encrypt) { // see checkEncryption
		l.missing("backup.encryption.key_files", "backup.encryption.cipher", "set at least one key file; two files held by different people are safer",
			"backup.encryption.cipher is %s", b.Encryption.Cipher)
	}
	l.checkSchedule()
	for i, file := range b.Encryption.KeyFiles {
		l.checkPath(fmt.Sprintf("backup.encryption.key_files[%d]", i), file)
	}
}

// checkSchedule requires valid schedules and a destination for scheduled backups.
func (l *loader) checkSchedule() {
	b := l.config.Backup
	if _, err := archive.ParseTimes("@daily", b.TimeZone); err != nil || b.TimeZone == "" {
		l.addProblem("backup.timezone", "use a name like UTC or Europe/Berlin", "%q is not a time zone", b.TimeZone)
		return
	}
	for path, expression := range map[string]string{"backup.schedule": b.Schedule, "backup.verify.schedule": b.Verify.Schedule} {
		if _, err := archive.ParseTimes(expression, b.TimeZone); err != nil {
			l.addProblem(path, fault.As(err).Hint, "%s", fault.As(err).Message)
		}
		if expression != "" {
			l.needDestination(path)
		}
	}
}

// needDestination reports a problem if path was set but no destination type was. An explicit type
// of "none" is accepted.
func (l *loader) needDestination(path string) {
	_, wanted := l.origins[path]
	_, said := l.origins["backup.destination.type"]
	if wanted && !said {
		l.missing("backup.destination.type", path, "use local or s3, or none to disable backups", "%s is set", path)
	}
}

// Times returns the schedules of b, which must have been validated.
func (b Backup) Times() (s archive.Schedule, err error) {
	if s.Backup, err = archive.ParseTimes(b.Schedule, b.TimeZone); err != nil {
		return s, err
	}
	if s.Verify, err = archive.ParseTimes(b.Verify.Schedule, b.TimeZone); err != nil {
		return s, err
	}
	s.Prune = b.Prune
	if s.Level = snapshot.Level(b.Verify.Level); b.Verify.AfterBackup != "none" {
		s.After = snapshot.Level(b.Verify.AfterBackup)
	}
	return s, nil
}

// Options returns the options for opening the bucket.
func (s S3) Options() blob.S3Options {
	o := blob.S3Options{
		Endpoint: s.Endpoint, Region: s.Region, Bucket: s.Bucket, Prefix: s.Prefix,
		CAFile: s.CAFile, AccessKeyFile: s.AccessKeyFile, SecretKeyFile: s.SecretKeyFile,
		SessionTokenFile: s.SessionTokenFile, InstanceRole: s.InstanceRole,
	}
	if s.PathStyle != "auto" {
		o.PathStyle = new(s.PathStyle == "on")
	}
	return o
}

// backup checks the backup key files and the bucket's credential files.
func (c *fileChecker) backup() {
	b := c.Config.Backup
	if b.Destination.Type == "none" {
		return
	}
	for i, file := range b.Encryption.KeyFiles {
		if _, err := seal.LoadRing(file); err != nil {
			c.addProblem(fmt.Sprintf("backup.encryption.key_files[%d]", i), err)
		}
	}
	if b.Destination.Type != "s3" {
		return
	}
	const at = "backup.destination.s3"
	bucket := b.Destination.S3
	if !c.privateKeyFiles(at, bucket.SecretKeyFile, bucket.SessionTokenFile) {
		return
	}
	if _, err := blob.OpenS3(bucket.Options()); err != nil {
		c.addProblem(at, err)
	}
}

func (l *loader) checkBucket(at string, s S3) {
	for key, value := range map[string]string{"endpoint": s.Endpoint, "bucket": s.Bucket} {
		if value == "" {
			l.missing(at+"."+key, at, "", "an S3 destination requires it")
		}
	}
	l.checkOptionalPaths(at, map[string]string{"access_key_file": s.AccessKeyFile, "secret_key_file": s.SecretKeyFile, "session_token_file": s.SessionTokenFile, "ca_file": s.CAFile})
	if s.Endpoint == "" || s.Bucket == "" {
		return
	}
	for _, p := range s.Options().Problems() {
		l.addProblem(at+"."+p.Field, p.Hint, "%s", p.Message)
	}
}
