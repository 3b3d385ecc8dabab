//! Lists, watches and executes with Rust's kube, as test_client_libraries.py describes.

use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, WatchEvent};
use kube::{Api, Client, ResourceExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let pods: Api<Pod> = Api::namespaced(Client::try_default().await?, "default");
    let list = pods.list(&Default::default()).await?;
    let name = list.items[0].name_any();
    println!("list {name}");

    let version = list.metadata.resource_version.unwrap();
    let mut events = pods.watch(&Default::default(), &version).await?.boxed();
    let mut changed = list.items[0].clone();
    changed.labels_mut().insert("seen".into(), version);
    pods.replace(&name, &Default::default(), &changed).await?;
    while let Some(event) = events.try_next().await? {
        if let WatchEvent::Modified(pod) = event {
            println!("watch MODIFIED {}", pod.name_any());
            break;
        }
    }

    let streams = AttachParams::default().stdin(true);
    let mut process = pods.exec(&name, std::env::args().skip(1), &streams).await?;
    let mut input = process.stdin().unwrap();
    input.write_all(b"hello\n").await?;
    let mut output = String::new();
    process.stdout().unwrap().read_to_string(&mut output).await?;
    let status = process.take_status().unwrap().await.unwrap();
    let cause = status.details.unwrap().causes.unwrap().remove(0);
    println!("exec {} {}", output.trim(), cause.message.unwrap());
    Ok(())
}
