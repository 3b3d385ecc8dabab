// Lists, watches and executes with the official Java client, as test_client_libraries.py describes.

import com.google.gson.reflect.TypeToken;
import io.kubernetes.client.Exec;
import io.kubernetes.client.openapi.apis.CoreV1Api;
import io.kubernetes.client.openapi.models.V1Pod;
import io.kubernetes.client.util.Config;
import io.kubernetes.client.util.Watch;

class Client {
  public static void main(String[] command) throws Exception {
    var client = Config.defaultClient();
    var api = new CoreV1Api(client);
    var list = api.listNamespacedPod("default").execute();
    var pod = list.getItems().get(0);
    var name = pod.getMetadata().getName();
    System.out.println("list " + name);

    var version = list.getMetadata().getResourceVersion();
    var call = api.listNamespacedPod("default").resourceVersion(version).watch(true).buildCall(null);
    var type = new TypeToken<Watch.Response<V1Pod>>() {}.getType();
    try (Watch<V1Pod> watch = Watch.createWatch(client, call, type)) {
      pod.getMetadata().putLabelsItem("seen", version);
      api.replaceNamespacedPod(name, "default", pod).execute();
      var event = watch.next();
      System.out.println("watch " + event.type + " " + event.object.getMetadata().getName());
    }

    var process = new Exec(client).exec(pod, command, true);
    var output = process.inputReader();
    process.getOutputStream().write("hello\n".getBytes());
    process.getOutputStream().flush();
    System.out.println("exec " + output.readLine() + " " + process.waitFor());
    System.exit(0);
  }
}
