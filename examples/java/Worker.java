import java.util.List;
import weir.v1.Action;
import weir.v1.DeclareGroupRequest;
import weir.v1.Delivery;
import weir.v1.Entry;
import weir.v1.FetchRequest;
import weir.v1.Field;
import weir.v1.Policy;
import weir.v1.PolicyPatch;
import weir.v1.SettleRequest;
import weir.v1.SettleResult;
import weir.v1.Settlement;

/** Handles one job at a time, until Ctrl-C. */
final class Worker {
  static void work(Nodes nodes) throws InterruptedException {
    declare(nodes);
    FetchRequest fetch = FetchRequest.newBuilder()
        .setStream(Main.STREAM).setGroup(Main.GROUP).setConsumer("java").setWaitMs(3000).build();
    while (true) {
      // The deadline is a little longer than the wait.
      for (Delivery delivery : nodes.groups(5, groups -> groups.fetch(fetch)).getDeliveriesList()) {
        Settlement.Builder settlement = Settlement.newBuilder().setToken(delivery.getToken());
        try {
          handle(delivery.getEntry());
          settlement.setAction(Action.ACK);
        } catch (RuntimeException error) {
          settlement.setAction(Action.RETRY).setReason(error.toString());
        }
        settle(nodes, settlement.build());
      }
    }
  }

  /** Must end within the group's ack_wait_ms. It may get a job again after a fault. */
  private static void handle(Entry job) {
    Field to = job.getFieldsList().stream()
        .filter(field -> field.getName().toStringUtf8().equals("to"))
        .findFirst()
        .orElseThrow(() -> new IllegalArgumentException("the job has no field `to`"));
    System.out.println("sent to " + to.getValue().toStringUtf8());
  }

  private static void declare(Nodes nodes) throws InterruptedException {
    Policy policy = Policy.newBuilder()
        .setAckWaitMs(10_000).addAllBackoffMs(List.of(1000L, 10_000L)).setDeliveriesMax(5).build();
    PolicyPatch patch = PolicyPatch.newBuilder()
        .addAllOptions(List.of("ack_wait_ms", "backoff_ms", "deliveries_max"))
        .setPolicy(policy)
        .build();
    DeclareGroupRequest request = DeclareGroupRequest.newBuilder()
        .setStream(Main.STREAM).setGroup(Main.GROUP).setPatch(patch).build();
    nodes.groups(3, groups -> groups.declareGroup(request))
        .getWarningsList().forEach(System.err::println);
  }

  private static void settle(Nodes nodes, Settlement settlement) throws InterruptedException {
    SettleRequest request = SettleRequest.newBuilder()
        .setStream(Main.STREAM).setGroup(Main.GROUP).addSettlements(settlement).build();
    if (nodes.groups(3, groups -> groups.settle(request)).getResults(0) == SettleResult.NOT_YOURS) {
      System.err.println("the job was settled before, or has gone to another worker");
    }
  }
}
