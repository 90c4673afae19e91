//! The connections that forwarded calls share.
//!
//! A channel of tonic connects only while a call waits for it. If that call is cancelled, the next one inherits the
//! attempt, and fails with it although the node may long be back. So such a channel is not used again.

use std::{collections::HashMap, time::Duration};

use axum::http::uri::PathAndQuery;
use futures::stream;
use holdfast_proto::LARGE_MESSAGE_BYTES_MAX;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;
use tonic::{
    Request, Response, Status,
    client::Grpc,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

use super::{Method, endpoint};

/// The address of a node, and the timeout of the calls to it.
type Key = (String, Option<Duration>);

#[derive(Default)]
pub(super) struct SharedChannels(Mutex<HashMap<Key, Channel>>);

impl SharedChannels {
    /// The channel for one call. `connect` creates it if there is none.
    pub(super) fn get(
        &self,
        address: &str,
        timeout: Option<Duration>,
        connect: impl FnOnce(&Endpoint) -> Channel,
    ) -> Result<SharedChannel<'_>, Status> {
        let key = (address.to_owned(), timeout);
        let mut channels = self.0.lock();
        if !channels.contains_key(&key) {
            let endpoint = match timeout {
                Some(timeout) => endpoint(address)?.timeout(timeout),
                None => endpoint(address)?,
            };
            channels.insert(key.clone(), connect(&endpoint));
        }
        Ok(SharedChannel {
            channels: self,
            channel: channels[&key].clone(),
            key,
            connected: None,
        })
    }
}

pub(super) struct SharedChannel<'a> {
    channels: &'a SharedChannels,
    key: Key,
    channel: Channel,
    /// Gets a value when a connection takes the message of the call.
    connected: Option<oneshot::Receiver<()>>,
}

impl SharedChannel<'_> {
    /// Calls a method, as the generated clients do. On the wire, a stream of one message is a unary call.
    pub(super) async fn call<M, T>(
        mut self,
        method: Method,
        request: Request<M>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        let path = PathAndQuery::try_from(method.path());
        let path = path.map_err(|cause| Status::internal(cause.to_string()))?;
        let client = Grpc::new(self.channel.clone());
        let mut client = client.max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX);
        let ready = client.ready().await;
        ready.map_err(|cause| Status::unknown(format!("Service was not ready: {cause}")))?;

        let (on_connected, connected) = oneshot::channel();
        self.connected = Some(connected);
        let request = request.map(|message| {
            stream::once(async move {
                let _ = on_connected.send(()); // the call may be cancelled by now
                message
            })
        });
        let codec = ProstCodec::default();
        client.client_streaming(request, path, codec).await
    }
}

impl Drop for SharedChannel<'_> {
    fn drop(&mut self) {
        if let Some(connected) = &mut self.connected
            && connected.try_recv().is_err()
        {
            self.channels.0.lock().remove(&self.key);
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net::SocketAddr;

    use tokio::{
        net::{TcpListener, TcpSocket, TcpStream},
        time::{sleep, timeout},
    };
    use tonic::transport::{Server, server::TcpIncoming};
    use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse, health_server::SERVICE_NAME};

    use super::{super::CONNECT_TIMEOUT, *};

    fn serve(listener: TcpListener) {
        let (_, health) = tonic_health::server::health_reporter();
        tokio::spawn(Server::builder().serve_with_incoming(health, TcpIncoming::from(listener)));
    }

    async fn check_health(
        channels: &SharedChannels,
        address: SocketAddr,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let channel = channels.get(&address.to_string(), None, Endpoint::connect_lazy)?;
        let request = Request::new(HealthCheckRequest::default());
        channel
            .call(Method::new(SERVICE_NAME, "check"), request)
            .await
    }

    #[tokio::test]
    async fn a_call_that_was_cancelled_while_a_node_was_silent_does_not_fail_the_next_one() {
        // Linux does not answer further connections while the backlog of a listener is full.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _in_backlog = TcpStream::connect(address).await.unwrap();
        let channels = SharedChannels::default();
        let cancelled = timeout(CONNECT_TIMEOUT / 4, check_health(&channels, address)).await;
        assert!(!matches!(cancelled, Ok(Ok(_))));
        sleep(CONNECT_TIMEOUT).await;

        listener.accept().await.unwrap();
        serve(listener);
        check_health(&channels, address).await.unwrap();
    }

    #[tokio::test]
    async fn the_channel_of_an_answered_call_is_kept() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        serve(listener);
        let channels = SharedChannels::default();
        check_health(&channels, address).await.unwrap();
        assert_eq!(channels.0.lock().len(), 1);
    }
}
