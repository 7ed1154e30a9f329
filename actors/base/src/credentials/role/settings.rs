//! The settings of a role. The variables of the AWS tools fill in empty ones, but never select a source.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::Deserialize;

use super::issuer::{Issuer, Protocol};
use super::{Role, RoleError};
use crate::origin::{self, Origin};

const EC2: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 169, 254));
const EC2_V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254));
const ECS: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 170, 2));
const EKS: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 170, 23));
const EKS_V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23));

/// The settings `s3.role.*` or `kms.role.*`. The default is no role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleSettings {
    pub source: RoleSource,
    pub arn: String,
    pub token_file: String,
    pub endpoint: String,
    pub sts_endpoint: String,
}

/// How a node proves that it may use a role.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleSource {
    #[default]
    None,
    /// A token of a service account, which STS exchanges.
    WebIdentity,
    /// The agent of EKS Pod Identity or of ECS.
    Container,
    /// The metadata service of EC2, version 2.
    Instance,
}

/// The settings of a role with all that completes them.
struct Lookup<'a> {
    settings: &'a RoleSettings,
    section: &'static str,
    region: &'a str,
    variable: &'a dyn Fn(&str) -> Option<String>,
}

impl RoleSettings {
    /// The role, if there is one. Reads no file and sends no request.
    pub(crate) fn parse(
        &self,
        section: &'static str,
        region: &str,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Role>, RoleError> {
        let lookup = Lookup { settings: self, section, region, variable };
        let own = match self.source {
            RoleSource::None if *self == Self::default() => return Ok(None),
            RoleSource::None => {
                return Err(lookup.invalid("source", "the other settings of the role need it"));
            }
            RoleSource::WebIdentity => return lookup.web_identity().map(Some),
            RoleSource::Container => lookup.container()?,
            RoleSource::Instance => lookup.instance()?,
        };
        if self.arn.is_empty() {
            return Ok(Some(own));
        }
        let arn = self.arn.clone();
        lookup.at_sts(Protocol::AssumeRole { own, arn, region: region.to_owned() }).map(Some)
    }
}

impl Lookup<'_> {
    fn web_identity(&self) -> Result<Role, RoleError> {
        let RoleSettings { arn, token_file, endpoint, .. } = self.settings;
        if !endpoint.is_empty() {
            return Err(self.invalid("endpoint", "web-identity uses sts_endpoint instead"));
        }
        let arn = self.required("arn", arn, "AWS_ROLE_ARN")?;
        let token_file = self.required("token_file", token_file, "AWS_WEB_IDENTITY_TOKEN_FILE")?;
        self.at_sts(Protocol::WebIdentity { arn, token_file })
    }

    fn container(&self) -> Result<Role, RoleError> {
        let RoleSettings { token_file, endpoint, .. } = self.settings;
        let url = match self.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
            Some(path) if endpoint.is_empty() => format!("http://{ECS}{path}"),
            Some(_) | None => {
                self.required("endpoint", endpoint, "AWS_CONTAINER_CREDENTIALS_FULL_URI")?
            }
        };
        let token_file = self.optional(token_file, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
        self.role("endpoint", &url, &[ECS, EKS, EKS_V6], Protocol::Container { token_file })
    }

    fn instance(&self) -> Result<Role, RoleError> {
        let url = self.optional(&self.settings.endpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let url = url.unwrap_or_else(|| format!("http://{EC2}"));
        self.role("endpoint", &url, &[EC2, EC2_V6], Protocol::Instance)
    }

    fn at_sts(&self, protocol: Protocol) -> Result<Role, RoleError> {
        let url = self.optional(&self.settings.sts_endpoint, "AWS_ENDPOINT_URL_STS");
        let url = url.or_else(|| self.variable("AWS_ENDPOINT_URL"));
        let url = url.unwrap_or_else(|| origin::of_aws("sts", self.region));
        self.role("sts_endpoint", &url, &[], protocol)
    }

    fn role(
        &self,
        key: &str,
        url: &str,
        local: &[IpAddr],
        protocol: Protocol,
    ) -> Result<Role, RoleError> {
        let (origin, path) = Origin::parse(url, local).map_err(|why| self.invalid(key, why))?;
        let url = format!("{origin}{path}").parse();
        let url = url.map_err(|_| self.invalid(key, "the URL is malformed"))?;
        Role::new(Issuer { section: self.section, origin, url, protocol })
    }

    fn required(&self, key: &str, value: &str, variable: &str) -> Result<String, RoleError> {
        let section = self.section;
        let unset = || RoleError::Refused(format!("set {section}.role.{key} or {variable}"));
        self.optional(value, variable).ok_or_else(unset)
    }

    fn optional(&self, value: &str, variable: &str) -> Option<String> {
        if value.is_empty() { self.variable(variable) } else { Some(value.to_owned()) }
    }

    fn variable(&self, name: &str) -> Option<String> {
        (self.variable)(name).filter(|value| !value.is_empty())
    }

    fn invalid(&self, key: &str, why: &str) -> RoleError {
        RoleError::Invalid(format!("{}.role.{key}: {why}", self.section))
    }
}
