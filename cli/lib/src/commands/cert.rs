//! `holdfast cert`: creates certificates for tests and small sites.

use std::{
    fs::OpenOptions,
    io::Write,
    net::{IpAddr, Ipv6Addr},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use jiff::{Timestamp, civil::Date, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use x509_parser::{extensions::GeneralName, pem::parse_x509_pem};

use crate::output::{self, Exit, Failure};

/// The name of the CA's files.
const CA: &str = "ca";
/// Keys are for their owner alone.
const KEY_MODE: u32 = 0o600;
const CERTIFICATE_MODE: u32 = 0o644;

#[derive(clap::Subcommand)]
pub enum Cert {
    /// Create the CA of a cluster: ca.pem and ca.key
    #[command(after_help = "Examples:\n  holdfast cert ca\n  holdfast cert ca --dir ~/shop-ca")]
    Ca {
        #[command(flatten)]
        folder: Folder,
        /// How long the CA is valid
        #[arg(long, default_value_t = 3650)]
        days: u32,
    },
    /// Create certificates for nodes and clients: NAME.pem and NAME.key
    #[command(
        after_help = "Examples:\n  holdfast cert issue 10.0.0.1 10.0.0.2 10.0.0.3\n  holdfast cert issue n1,10.0.0.1 --client ada\n  holdfast cert issue --like old/n1.pem old/ada.pem"
    )]
    Issue {
        /// Address of a node, as others call it; several names of one node are separated by commas
        #[arg(required_unless_present_any = ["client", "like"])]
        names: Vec<String>,
        /// Name of a client that gets a certificate (repeatable)
        #[arg(long, value_name = "NAME")]
        client: Vec<String>,
        /// Earlier certificates to renew, with all of their names
        #[arg(long, value_name = "FILE", num_args = 1..)]
        like: Vec<PathBuf>,
        #[command(flatten)]
        folder: Folder,
        /// How long the certificates are valid
        #[arg(long, default_value_t = 365)]
        days: u32,
    },
}

#[derive(clap::Args)]
pub struct Folder {
    /// Folder of the CA, in which the files are created
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
}

/// Who a certificate is for.
struct Subject {
    /// The first name is also that of the files.
    names: Vec<String>,
    is_node: bool,
}

/// A CA that signs certificates.
struct Ca {
    issuer: Issuer<'static, KeyPair>,
    expires: Date,
}

impl Cert {
    pub fn call(self) -> Result<(), Failure> {
        match self {
            Self::Ca { folder, days } => {
                let [certificate, key] = create_ca(&folder.dir, days)?;
                output::eprint(format!(
                    "Created {} and {}. Copy {} to all nodes and clients, and keep the key in a safe place",
                    certificate.display(),
                    key.display(),
                    certificate.display()
                ));
            }
            Self::Issue {
                names,
                client,
                like,
                folder,
                days,
            } => {
                let nodes = names.iter().map(|names| Subject {
                    names: names
                        .split(',')
                        .map(|name| name.trim().to_owned())
                        .collect(),
                    is_node: true,
                });
                let clients = client.into_iter().map(|name| Subject {
                    names: vec![name],
                    is_node: false,
                });
                let mut subjects: Vec<Subject> = nodes.chain(clients).collect();
                for file in like {
                    subjects.push(Subject::read(&file)?);
                }
                for [certificate, key] in issue(&folder.dir, &subjects, days)? {
                    output::eprint(format!(
                        "Created {} and {}",
                        certificate.display(),
                        key.display()
                    ));
                }
            }
        }
        Ok(())
    }
}

/// The paths of a certificate and its key.
type Files = [PathBuf; 2];

fn files(folder: &Path, name: &str) -> Files {
    ["pem", "key"].map(|ending| folder.join(format!("{name}.{ending}")))
}

fn create_ca(folder: &Path, days: u32) -> Result<Files, Failure> {
    let files = files(folder, CA);
    verify_new(
        &files,
        "the nodes trust this CA, so create another one only in another folder, with --dir",
    )?;
    std::fs::create_dir_all(folder)
        .map_err(|cause| Failure::error(format!("{}: {cause}", folder.display())))?;
    // Two CAs with the same name would be hard to tell apart.
    let id = uuid::Uuid::new_v4().simple().to_string();
    let name = format!("Holdfast CA {}", &id[..8]);
    let mut params = params(&[], &name, date_in(days))?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate().map_err(Failure::error)?;
    let certificate = params.self_signed(&key).map_err(Failure::error)?;
    write_files(&files, &certificate.pem(), &key)?;
    Ok(files)
}

fn issue(folder: &Path, subjects: &[Subject], days: u32) -> Result<Vec<Files>, Failure> {
    for subject in subjects {
        subject.verify()?;
    }
    let all_files = subjects
        .iter()
        .map(|subject| files(folder, &subject.names[0]));
    let all_files: Vec<Files> = all_files.collect();
    let is_repeated = |at: usize| all_files[..at].contains(&all_files[at]);
    if let Some(at) = (0..subjects.len()).find(|at| is_repeated(*at)) {
        return Err(Failure::usage(format!(
            "{} is named twice; each certificate needs a name of its own",
            subjects[at].names[0]
        )));
    }
    let remedy = "move it and its key to another folder first";
    all_files
        .iter()
        .try_for_each(|files| verify_new(files, remedy))?;
    let ca = read_ca(folder)?;
    let expires = ca.expiry_of_certificates(days)?;
    for (subject, files) in subjects.iter().zip(&all_files) {
        let names = if subject.is_node {
            &subject.names[..]
        } else {
            &[]
        };
        let mut params = params(names, &subject.names[0], expires)?;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if subject.is_node {
            let usages = &mut params.extended_key_usages;
            usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let key = KeyPair::generate().map_err(Failure::error)?;
        let certificate = params.signed_by(&key, &ca.issuer);
        let certificate = certificate.map_err(Failure::error)?;
        write_files(files, &certificate.pem(), &key)?;
        subject.warn_of_dropped_names(folder);
    }
    Ok(all_files)
}

impl Subject {
    fn read(path: &Path) -> Result<Self, Failure> {
        let failure = |why: &str| Failure::error(format!("{}: {why}", path.display()));
        let file = std::fs::read(path).map_err(|cause| failure(&cause.to_string()))?;
        Self::parse(&file).ok_or_else(|| {
            failure("this is no certificate of `holdfast cert issue`; name a file such as n1.pem")
        })
    }

    fn parse(file: &[u8]) -> Option<Self> {
        let (_, pem) = parse_x509_pem(file).ok()?;
        let certificate = pem.parse_x509().ok().filter(|parsed| !parsed.is_ca())?;
        let Some(hosts) = certificate.subject_alternative_name().ok()? else {
            let name = certificate.subject().iter_common_name().next()?;
            return Some(Self {
                names: vec![name.as_str().ok()?.to_owned()],
                is_node: false,
            });
        };
        let names: Option<Vec<String>> = hosts.value.general_names.iter().map(host_name).collect();
        Some(Self {
            names: names.filter(|names| !names.is_empty())?,
            is_node: true,
        })
    }

    /// The manual moves earlier certificates to the folder `old`.
    fn warn_of_dropped_names(&self, folder: &Path) {
        let [earlier, _] = files(&folder.join("old"), &self.names[0]);
        let Ok(Self { mut names, .. }) = Self::read(&earlier) else {
            return;
        };
        names.retain(|name| !self.names.contains(name));
        if !names.is_empty() {
            let (earlier, names) = (earlier.display(), names.join(", "));
            output::eprint(format!(
                "Warning: {earlier} is also valid for {names}, but the new certificate is not. To keep all names, use --like {earlier}"
            ));
        }
    }

    /// Checks the names, of which the first one becomes the name of files.
    fn verify(&self) -> Result<(), Failure> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_:*@".contains(c);
        let is_valid = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphanumeric() || "*:".contains(c))
                && name.chars().all(is_allowed)
                // With a port, the certificate would be valid for no address.
                && (!self.is_node || !name.contains(':') || name.parse::<Ipv6Addr>().is_ok())
        };
        match self.names.iter().find(|name| !is_valid(name)) {
            None if self.names[0] == CA => Err(Failure::usage(format!(
                "{CA} is the name of the CA's own files; choose another name"
            ))),
            None => Ok(()),
            Some(invalid) => Err(Failure::usage(format!(
                "invalid name {invalid:?}; use a host name or an IP address without a port, such as n1.example.com or 10.0.0.1"
            ))),
        }
    }
}

fn host_name(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(host) => Some(host.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

impl Ca {
    /// The expiry date of certificates that should be valid for this number of days. It is never after that of the CA:
    /// many programs refuse certificates whose CA has expired.
    fn expiry_of_certificates(&self, days: u32) -> Result<Date, Failure> {
        let (wanted, last) = (date_in(days), self.expires);
        if last <= date_in(0) {
            return Err(Failure::error(format!(
                "the CA expired on {last}, and the clock of this machine shows {}; correct the clock if it is wrong, and otherwise \
                 create another CA with `holdfast cert ca`, in another folder (--dir)",
                date_in(0)
            )));
        }
        if wanted > last {
            output::eprint(format!(
                "The CA expires on {last}, and so do these certificates"
            ));
        }
        Ok(wanted.min(last))
    }
}

/// The date after this number of days, in UTC as in certificates.
fn date_in(days: u32) -> Date {
    date(Timestamp::now()).saturating_add(Duration::from_secs(u64::from(days) * 86_400))
}

fn date(time: Timestamp) -> Date {
    time.to_zoned_datetime(TimeZone::UTC).date()
}

/// The parameters that all certificates have in common.
fn params(
    names: &[String],
    common_name: &str,
    expires: Date,
) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(names).map_err(Failure::error)?;
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let today = date_in(0);
    // The clocks of some machines may be behind.
    let first = today.yesterday().unwrap_or(today);
    let [first, last] = [first, expires].map(|date| {
        let (month, day) = (date.month().unsigned_abs(), date.day().unsigned_abs());
        date_time_ymd(date.year().into(), month, day)
    });
    (params.not_before, params.not_after) = (first, last);
    Ok(params)
}

fn read_ca(folder: &Path) -> Result<Ca, Failure> {
    let [certificate, key] = files(folder, CA);
    let read = |path: &Path| {
        std::fs::read_to_string(path).map_err(|cause| match cause.kind() {
            std::io::ErrorKind::NotFound => Failure::new(
                Exit::NotFound,
                format!(
                    "{} does not exist; name the folder of your CA with --dir, or create a CA with `holdfast cert ca` if you have none yet",
                    path.display()
                ),
            ),
            _ => Failure::error(format!("{}: {cause}", path.display())),
        })
    };
    let (certificate, key) = (read(&certificate)?, read(&key)?);
    let damaged = |cause| {
        Failure::error(format!(
            "the CA in {} cannot be used: {cause}",
            folder.display()
        ))
    };
    let key = KeyPair::from_pem(&key).map_err(damaged)?;
    let issuer = Issuer::from_ca_cert_pem(&certificate, key).map_err(damaged)?;
    let expires = expiry(&certificate);
    let expires = expires.ok_or_else(|| damaged(rcgen::Error::CouldNotParseCertificate))?;
    Ok(Ca { issuer, expires })
}

/// When the first certificate in a file expires.
fn expiry(file: &str) -> Option<Date> {
    let (_, pem) = parse_x509_pem(file.as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let seconds = certificate.validity().not_after.timestamp();
    Some(date(Timestamp::from_second(seconds).ok()?))
}

/// Refuses to replace a file, because a lost key cannot be restored.
fn verify_new(files: &Files, remedy: &str) -> Result<(), Failure> {
    match files.iter().find(|path| path.exists()) {
        None => Ok(()),
        Some(path) => Err(Failure::new(
            Exit::Conflict,
            format!(
                "{} already exists and is never replaced; {remedy}",
                path.display()
            ),
        )),
    }
}

/// Writes both files or none, because the next attempt would not replace the first one.
fn write_files([certificate, key]: &Files, pem: &str, pair: &KeyPair) -> Result<(), Failure> {
    write_new(key, &pair.serialize_pem(), KEY_MODE)?;
    write_new(certificate, pem, CERTIFICATE_MODE).inspect_err(|_| remove(key))
}

fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode);
    let written = options.open(path).and_then(|mut file| {
        let written = file.write_all(text.as_bytes());
        written.inspect_err(|_| remove(path)) // for example, because the disk is full
    });
    written.map_err(|cause| Failure::error(format!("{}: {cause}", path.display())))
}

/// Removes a file that was just created. The reason for that is reported, and not whether it succeeds.
fn remove(path: &Path) {
    let _ = std::fs::remove_file(path);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_expires_with_its_ca_at_the_latest() {
        let folder = tempfile::tempdir().unwrap();
        let expiry_of = |[certificate, _]: &Files| {
            let file = std::fs::read_to_string(certificate).unwrap();
            expiry(&file).unwrap()
        };
        let issue = |name: &str, days| {
            let subject = Subject {
                names: vec![name.to_owned()],
                is_node: true,
            };
            issue(folder.path(), &[subject], days)
        };
        let ca = create_ca(folder.path(), 10).unwrap();
        assert_eq!(expiry_of(&issue("n1", 365).unwrap()[0]), expiry_of(&ca));
        assert!(expiry_of(&issue("n2", 5).unwrap()[0]) < expiry_of(&ca));
        for file in &ca {
            std::fs::remove_file(file).unwrap();
        }
        create_ca(folder.path(), 0).unwrap();
        assert!(issue("n3", 5).is_err(), "the CA has expired");
    }

    #[test]
    fn a_key_whose_certificate_cannot_be_written_is_removed_and_existing_files_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path(), "n1");
        let [certificate, key] = &files;
        std::fs::write(certificate, "existing").unwrap();
        let pair = KeyPair::generate().unwrap();
        assert!(write_files(&files, "new", &pair).is_err());
        assert!(!key.exists());
        let kept = std::fs::read_to_string(certificate).unwrap();
        assert_eq!(kept, "existing");
    }
}
