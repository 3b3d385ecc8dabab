// Lists, watches and executes with fabric8, as test_client_libraries.py describes.

import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.Watcher;
import io.fabric8.kubernetes.client.WatcherException;
import java.io.ByteArrayOutputStream;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

class Client {
  public static void main(String[] command) throws Exception {
    try (var client = new KubernetesClientBuilder().build()) {
      var pods = client.pods().inNamespace("default");
      var list = pods.list();
      var pod = list.getItems().get(0);
      System.out.println("list " + pod.getMetadata().getName());

      var version = list.getMetadata().getResourceVersion();
      var event = new CompletableFuture<String>();
      pods.withResourceVersion(version).watch(new Watcher<Pod>() {
        public void eventReceived(Action action, Pod seen) {
          event.complete(action + " " + seen.getMetadata().getName());
        }

        public void onClose(WatcherException cause) {
          event.completeExceptionally(cause);
        }
      });
      pod.getMetadata().setLabels(Map.of("seen", version));
      pods.resource(pod).update();
      System.out.println("watch " + event.get());

      var output = new ByteArrayOutputStream();
      var process = pods.resource(pod).redirectingInput().writingOutput(output).exec(command);
      process.getInput().write("hello\n".getBytes());
      process.getInput().flush();
      var code = process.exitCode().get();
      System.out.println("exec " + output.toString().trim() + " " + code);
    }
  }
}
