using AspireRedis.Puppet;
using AspireRedis.Puppet.Banking;
using AspireRedis.Puppet.Contending;
using AspireRedis.Puppet.Counting;
using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.Jobs;
using AspireRedis.Puppet.Limits;
using AspireRedis.Puppet.Projecting;
using AspireRedis.Puppet.Regions;
using AspireRedis.Puppet.StreamWorkers;

// Tests start this program as a separate process that they can kill or suspend. Usage: `dotnet Puppet.dll COMMAND ARGUMENTS`. The method
// for each command documents its arguments.
switch (args)
{
    case ["lease", .. var rest]:
        await HoldingCommands.LeaseAsync(rest);
        break;
    case ["queue", .. var rest]:
        await HoldingCommands.QueueAsync(rest);
        break;
    case ["permits", .. var rest]:
        await HoldingCommands.PermitsAsync(rest);
        break;
    case ["consume", .. var rest]:
        await HoldingCommands.ConsumeAsync(rest);
        break;
    case ["starve", .. var rest]:
        StarveCommand.Run(rest);
        break;
    case ["faulty-telemetry", .. var rest]:
        StarveCommand.RunWithFaultyTelemetry(rest);
        break;
    case ["child", .. var rest]:
        await HoldingCommands.ChildAsync(rest);
        break;
    case ["port"]:
        await HoldingCommands.PortAsync();
        break;
    case ["bank", .. var rest]:
        await BankCommand.RunAsync(rest);
        break;
    case ["contend", .. var rest]:
        await ContendCommand.RunAsync(rest);
        break;
    case ["project", .. var rest]:
        await ProjectCommand.RunAsync(rest);
        break;
    case ["documents", .. var rest]:
        await ManyDocuments.RunAsync(rest);
        break;
    case ["refused", var server]:
        await RefusedCommand.RunAsync(server);
        break;
    case ["largest-inputs", var connection]:
        await LargestInputsCommand.RunAsync(connection);
        break;
    case ["count", .. var rest]:
        await CountCommand.RunAsync(rest);
        break;
    case ["stream-worker", .. var rest]:
        await StreamWorkerCommand.RunAsync(rest);
        break;
    case ["partitions", .. var rest]:
        await PartitionWorkerCommand.RunAsync(rest);
        break;
    case ["tenants", .. var rest]:
        await TenantWorkerCommand.RunAsync(rest);
        break;
    case ["plain", .. var rest]:
        await PlainWorkerCommand.RunAsync(rest);
        break;
    case ["ask", .. var rest]:
        await AskCommand.RunAsync(rest);
        break;
    case ["job", .. var rest]:
        await JobCommand.RunAsync(rest);
        break;
    case ["region-operator", .. var rest]:
        return await RegionCommands.OperateAsync(rest);
    case ["region-stalling-switch", .. var rest]:
        return await RegionCommands.StallInSwitchAsync(rest);
    case ["region-agent", .. var rest]:
        await RegionCommands.AgentAsync(rest);
        break;
    default:
        Console.Error.WriteLine("lease | queue | permits | consume | child | port | bank | contend | stream-worker | partitions | job | "
            + "ask | documents | refused | largest-inputs | "
            + "starve | faulty-telemetry | count | project | tenants | plain | region-operator | region-stalling-switch | region-agent");
        return 2;
}
return 0;
