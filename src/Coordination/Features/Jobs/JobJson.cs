using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Lets a trimmed application store jobs.</summary>
[JsonSerializable(typeof(JobEvent))]
[JsonSerializable(typeof(RecurringJobState))]
[JsonSerializable(typeof(RecurringJobDeclaration))]
internal sealed partial class JobJson : JsonSerializerContext;
