//! Follows the pushes to repositories of other plugins and of users.

use axum::body::Body;
use gossamer_oci::RepositoryName;
use gossamer_wire::feed::{DeployerQuery, DeployerRights, FEED_PATH, PUSHES_MAX, Page, STORED_PATH};
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode};

use super::{ClientError, RegistryClient, built, read, refused};

const PAGE_BYTES_MAX: usize = PUSHES_MAX * 2048;

impl RegistryClient {
    /// Waits a moment for pushes after the cursor of an earlier page. Without one, returns the end of the log.
    ///
    /// Unlike events, which go to the one plugin that claims them, any plugin can read these. It keeps the cursor itself,
    /// and the log does not wait for it.
    pub async fn feed(&self, after: Option<&str>) -> Result<Page, ClientError> {
        let path =
            format!("{FEED_PATH}{}", after.map(|cursor| format!("?after={cursor}")).unwrap_or_default());
        self.page_of_feed(&path).await
    }

    /// What a repository holds after the cursor of an earlier page. The cursor is empty at the beginning and at the end.
    #[doc(hidden)]
    pub async fn stored(&self, repository: &RepositoryName, after: &str) -> Result<Page, ClientError> {
        self.page_of_feed(&format!("{STORED_PATH}?repository={repository}&after={after}")).await
    }

    async fn page_of_feed(&self, path: &str) -> Result<Page, ClientError> {
        let mut last = ClientError::Unreachable(None);
        for core in self.transport.cores().await {
            match self.send_in_time(core, built(Request::get(path).body(Body::empty()))?).await {
                Ok(answer) if answer.status() == StatusCode::OK => {
                    let page = read(answer, PAGE_BYTES_MAX).await?;
                    return serde_json::from_slice(&page)
                        .map_err(|_| ClientError::Nonsense("not a page of the feed"));
                }
                Ok(answer) => last = refused(answer).await,
                Err(error) => last = ClientError::Unreachable(Some(error)),
            }
        }
        Err(last)
    }

    /// What the user who deployed a project of jobs may do now.
    #[doc(hidden)]
    pub async fn deployer_rights(&self, query: &DeployerQuery) -> Result<DeployerRights, ClientError> {
        let query = serde_json::to_vec(query).map_err(|_| ClientError::Nonsense("the query is not JSON"))?;
        let cores = self.transport.cores().await;
        let mut failure = ClientError::Unreachable(None);
        for core in cores {
            let request = Request::post(FEED_PATH).header(CONTENT_TYPE, "application/json");
            match self.send_in_time(core, built(request.body(Body::from(query.clone())))?).await {
                Ok(answer) if answer.status() == StatusCode::OK => {
                    let rights = read(answer, PAGE_BYTES_MAX).await?;
                    return serde_json::from_slice(&rights)
                        .map_err(|_| ClientError::Nonsense("not the rights of a deployer"));
                }
                Ok(answer) => failure = refused(answer).await,
                Err(error) => failure = ClientError::Unreachable(Some(error)),
            }
        }
        Err(failure)
    }
}
